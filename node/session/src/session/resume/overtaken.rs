//! Discards the parts of all users once a later file has had their name (protocol rule 11.7).
//!
//! The later file blocks such a part only while it is stored. A resume after its removal would join the part to
//! whatever its client sends next. The note stays as failed, so that no resume appends to the later file.

use flotilla_model::command::NoteStep;
use flotilla_model::{NotedUpload, UploadTarget};

use super::Resumes;
use super::notes::replaced_file;
use crate::session::Work;
use crate::{FileError, VPath};

impl Resumes<'_> {
    /// Discards the parts that the file at `path` has overtaken. Call it before that file leaves its name, because
    /// another program or an edit may have made it.
    pub(crate) async fn fail_overtaken_parts(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        let Some(target) = self.target_with_part(work, path).await? else { return Ok(()) };
        let Some(stored) = self.mount.stored_at(work, path, false).await? else { return Ok(()) };

        self.fail_parts(&target, |noted| noted.is_overtaken_by(replaced_file(&stored))).await
    }

    pub(crate) async fn fail_parts(
        &self,
        target: &UploadTarget,
        is_meant: impl Fn(&NotedUpload) -> bool,
    ) -> Result<(), FileError> {
        for part in self.parts_named(&target.name) {
            if !part.target.covers(target) || !is_meant(&part) {
                continue;
            }

            // Apply refuses this if a session has resumed the part meanwhile.
            if self.mount.note(&part.file, NoteStep::DropPart { has_failed: true }).await? {
                self.mount.delete_part(&part.file).await?;
            }
        }
        Ok(())
    }

    /// Returns `None`, without accessing the storage, if no part has the path's file name.
    pub(super) async fn target_with_part(&self, work: &Work, path: &VPath) -> Result<Option<UploadTarget>, FileError> {
        if self.parts_named(path.name()).is_empty() {
            return Ok(None);
        }
        self.target_at(work, path).await
    }

    /// Returns the account's cut uploads with this file name. The portal's are left out, because a tag names their
    /// content.
    fn parts_named(&self, name: &[u8]) -> Vec<NotedUpload> {
        let state = self.mount.session.state();
        let named = state.resumable_uploads(self.mount.account_id).filter(|noted| noted.target.name == name);
        named.filter(|noted| noted.tag().is_none() && state.living_writer(noted).is_none()).cloned().collect()
    }
}
