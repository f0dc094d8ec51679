//! Recognizes the side names under which jobs hold files (protocol rule 23.8).

use std::sync::Arc;

use flotilla_model::{AutomationId, FilePlace, JobState, PendingFile, Queue, Root, State};
use flotilla_vfs::split_side_name;
use sha2::{Digest, Sha256};

use super::Mount;
use crate::VPath;

/// Returns the files that have or had the name at `path`. A side name stands for the name that its file had.
pub(crate) fn pending_files_at(state: &State, root: &Root, path: &VPath) -> Vec<Arc<PendingFile>> {
    if state.pending_file_count() == 0 {
        return Vec::new();
    }

    let name = split_side_name(path.name()).map_or(path.name(), |(_, former)| former);
    let place = FilePlace::new(root, path.parent().join(name).as_bytes());
    state.pending_files_near(place).cloned().collect()
}

/// Returns the number in the side name under which a job takes its source away. No other job uses it.
pub(crate) fn claim_mark(id: &AutomationId, job: u64) -> u64 {
    let digest = Sha256::digest(format!("{} {} {job}", id.0, id.1));
    u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes"))
}

/// Returns whether `path` is the side name of a version that is kept for a job, or that a pending job has taken.
pub(crate) fn is_jobs_side_name(state: &State, root: &Root, path: &VPath) -> bool {
    let Some((mark, _)) = split_side_name(path.name()) else { return false };
    let has_taken = |file: &Arc<PendingFile>| {
        claim_mark(&file.id, file.job) == mark && state.has_job(&file.id, Queue::Files, JobState::Pending, file.job)
    };
    state.is_side_mark_in_use(mark) || pending_files_at(state, root, path).iter().any(has_taken)
}

impl Mount {
    /// Returns whether `path` is a side name that a job needs. No client sees or changes it.
    pub(crate) fn is_kept_name(&self, path: &VPath) -> bool {
        !self.session.is_automation && is_jobs_side_name(&self.session.state(), &self.location, path)
    }
}
