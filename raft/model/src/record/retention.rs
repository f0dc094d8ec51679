//! The runs that remove a user's expired files (protocol rule 20.3).

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Retention, Root, SessionId, State, User, Username, WallTime};

/// A user has at most one open run. The state also retains the last finished one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionRun {
    pub username: Username,
    /// The session that last worked on the run.
    pub runner: Option<SessionId>,
    pub started_at: WallTime,
    pub finished_at: Option<WallTime>,
    pub removed: RetentionCounts,
    /// The first problem of a finished run, or empty.
    pub error: String,
}

impl RetentionRun {
    /// The protocol of a runner's session, as SFTPGo names it.
    pub const PROTOCOL: &str = "DataRetention";
    /// The login method of a session that starts a new run.
    pub const START: &str = "schedule";
    /// The login method of a session that takes an open run.
    pub const TAKE: &str = "queue";
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionCounts {
    pub files: u64,
    pub bytes: u64,
    pub folders: u64,
}

impl std::ops::AddAssign for RetentionCounts {
    fn add_assign(&mut self, more: Self) {
        self.files = self.files.saturating_add(more.files);
        self.bytes = self.bytes.saturating_add(more.bytes);
        self.folders = self.folders.saturating_add(more.folders);
    }
}

/// The first part of a run's key. It lets nodes find the open runs without an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum RetentionStage {
    Open,
    Finished,
}

impl RetentionRun {
    pub fn stage(&self) -> RetentionStage {
        if self.finished_at.is_some() { RetentionStage::Finished } else { RetentionStage::Open }
    }
}

impl Retention {
    /// Returns why this exemption protects nothing, if that shows from its path. Retention takes a path literally.
    /// `filled` lists the parts of the path that are or will be a name, such as a group's placeholders.
    pub fn flaw(&self, filled: &[&str]) -> Option<&'static str> {
        let path = filled.iter().fold(self.path.clone(), |path, part| path.replace(part, "_"));
        let is_template = self.path.contains("%username%") || self.path.contains("%role%");
        match self.hours {
            0 if path.contains(['*', '?']) => Some("retention has no wildcards, so name each folder"),
            0 if is_template && !filled.contains(&"%username%") => Some("only a group's rules have placeholders"),
            _ => None,
        }
    }
}

impl User {
    /// Returns why the user's retention is paused, if it is. A run would remove what an exemption was meant to keep.
    pub fn retention_pause(&self) -> Option<String> {
        let flaw = |rule: &Retention| Some((rule.flaw(&[self.username.as_str()])?, rule.path.clone()));
        let (why, path) = self.rules.retention.iter().filter(|rule| rule.hours == 0).find_map(flaw)?;
        self.has_retention()
            .then(|| format!("retention is paused, because the exemption {path} matches nothing: {why}"))
    }

    /// Returns whether any of the user's files can expire. A locked-out user's rules may be outdated, so none apply.
    pub fn has_retention(&self) -> bool {
        self.rules.retention.iter().any(|rule| rule.hours > 0) && self.lockout().is_none()
    }
}

impl State {
    pub fn retention_run(&self, stage: RetentionStage, username: &Username) -> Option<&Arc<RetentionRun>> {
        self.retention_runs.get(&(stage, username.clone()))
    }

    /// Returns the open runs in order of name.
    pub fn open_retention_runs(&self) -> impl Iterator<Item = &Arc<RetentionRun>> {
        self.retention_runs.range((Unbounded, Excluded((RetentionStage::Finished, Username::least()))))
    }

    /// Returns the session that is working on an open run.
    pub fn retention_runner(&self, run: &RetentionRun) -> Option<SessionId> {
        run.runner.filter(|runner| run.finished_at.is_none() && self.live_session(*runner).is_some())
    }

    /// Returns whether `root` is a home, a former home, a virtual folder's root or an end of a move. Retention stays
    /// out of such a folder. `within` is a root that contains it.
    pub fn is_separate_root(&self, within: &Root, root: &Root, case_folding: bool) -> bool {
        let mut moved = self.moves().flat_map(|row| [&row.from, &row.to]);
        if !case_folding {
            let is_home = self.account_by_root(root).is_some() || self.history.homes.get(root).is_some();
            return is_home || moved.any(|other| other == root);
        }
        let accounts = self.indices.accounts_by_root.range(within.first_inside()..).map(|(other, _)| other);
        let former = self.history.homes.inside(within).map(|row| &row.root);
        let mut all = accounts.take_while(|other| within.contains(other)).chain(former).chain(moved);
        let path = root.path().to_lowercase();
        all.any(|other| other.storage == root.storage && other.path().to_lowercase() == path)
    }
}
