//! Moves users' home folders to another location (protocol section 15).

mod attempt;
mod clear;
mod copy;
mod home;
mod journal;
mod no_clobber;
mod pass;
mod removal;
mod stages;

use std::sync::Arc;

use flotilla_cluster::Lease;
use flotilla_model::{State, Username};

use super::runner::Job;
use crate::Core;

pub(super) struct Moves;

impl Job for Moves {
    type Work = Username;
    const MAX_CONCURRENT: usize = 2;

    fn unclaimed(state: &State) -> impl Iterator<Item = Username> {
        state.moves().filter(|row| state.move_is_due(row)).map(|row| row.username.clone())
    }

    /// A node that drains leaves its moves to others.
    async fn attempt(core: Arc<Core>, lease: Arc<Lease>, username: Username) {
        attempt::run(Arc::clone(&core.services), lease, username, core.draining.child_token()).await;
    }
}
