//! Gives files their names back, if a move had set them aside when their folder was renamed (protocol rule 23.14).
//!
//! The move looks for them under the folder's old name, so they would stay under their side names.

use flotilla_model::{FileEvent, FilePlace, JobState, Queue};
use flotilla_vfs::split_side_name;

use super::file_search::find_files;
use crate::session::mount::{Claim, Mount, claim_mark};
use crate::{FileError, VPath};

impl Mount {
    /// `rename` is the event of the folder's rename, and `to` the folder's new path in this mount.
    pub(super) async fn put_back_taken_files(&self, rename: &FileEvent, to: &VPath) -> Result<(), FileError> {
        let state = self.session.state();
        let user = self.session.user_record()?;

        let mut moving = Vec::new();
        for automation in state.automations_near(&user) {
            let has_jobs = state.jobs(&automation.id(), Queue::Files, JobState::Pending).next().is_some();
            if has_jobs && automation.spec.move_to.is_some() && automation.spec.selects(&user) {
                moving.push(automation.id());
            }
        }
        if moving.is_empty() || self.root.has_objects() {
            return Ok(());
        }

        let name_and_mark = |side: &VPath| {
            let (mark, name) = split_side_name(side.name())?;
            let path = side.parent().join(name);
            let file = self.renamed(rename, &path);
            let place = FilePlace::in_event(&file, &file.path);

            let mut rows = moving.iter().filter_map(|id| state.pending_file_at(id, place));
            rows.any(|row| claim_mark(&row.id, row.job) == mark).then_some((path, mark))
        };
        let is_taken = |side: &VPath| name_and_mark(side).is_some();
        let found = find_files(&self.root, to, &|_| self.session.lease_guard(), &is_taken).await;

        for (side, file) in found.map_err(|error| self.failure(error))?.files {
            let Some((path, mark)) = name_and_mark(&side) else { continue };
            let work = self.begin().await?;
            let change = self.begin_change(&work).await?;
            Claim::resume(self, &change, &path, &file, mark).put_back().await;
        }
        Ok(())
    }
}
