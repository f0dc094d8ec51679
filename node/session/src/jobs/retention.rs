//! Removes files that are older than their user's retention rules allow (protocol rules 20.3 to 20.6).

mod remove;
mod run;
mod schedule;
mod tree;
mod walk;

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{RetentionCounts, User};

pub(super) use self::schedule::run_all;
use self::walk::{Mode, Walk};
use crate::{Core, FileStat, VPath};

/// What a walk has found. Paths are as the user sees them.
#[derive(Debug, Default)]
pub struct RetentionFindings {
    pub counts: RetentionCounts,
    /// The first of the expired files.
    pub expired: Vec<(VPath, FileStat)>,
    /// The first of the folders that were not entered, each with its reason.
    pub skipped: Vec<String>,
    /// The first problem.
    pub problem: Option<String>,
}

impl Core {
    /// Lists what a run would remove now. After `timeout` it returns what it has, with a problem.
    pub async fn preview_retention(&self, user: Arc<User>, timeout: Duration) -> RetentionFindings {
        let mut walk = Walk::new(&self.services, &user, Mode::List);
        if tokio::time::timeout(timeout, walk.run()).await.is_err() {
            walk.found.problem = Some(format!("not all files were seen within {} s", timeout.as_secs()));
        }
        walk.found
    }
}
