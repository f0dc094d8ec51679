//! Ends a draft that gets no name, by discarding it or keeping it for resuming (protocol section 11).

use std::sync::atomic::Ordering;

use flotilla_model::command::NoteStep;
use flotilla_vfs::VfsError;

use super::{Phase, Upload};
use crate::files::FileError;
use crate::session::mount::Mount;

/// The reason why an upload ends without getting its final name.
#[derive(Clone, Copy, PartialEq)]
enum UnstageReason {
    /// The upload has failed, and the client gets an error.
    Failed,
    Interrupted,
    /// The upload was interrupted or its storage has failed. Its data is kept so that the client can resume it.
    Kept,
}

impl Upload {
    /// Ends the upload if the result `step` is an error. Returns `step` unchanged.
    pub async fn end_on_error(&self, mount: &Mount, step: Result<(), FileError>) -> Result<(), FileError> {
        match &step {
            Ok(()) => {}
            Err(FileError::SessionOver(_)) => self.abandon(mount).await,
            Err(failure) => {
                if failure.is_storage_fault() {
                    self.state.fail_with(failure);
                }
                self.end_failed(mount, &failure.to_string()).await;
            }
        }
        step
    }

    /// Like [`Self::fail`], but keeps the synced part for resuming if the storage was at fault.
    pub async fn end_failed(&self, mount: &Mount, text: &str) {
        self.room.charge.fail();
        let mut phase = self.phase.write().await;
        if matches!(*phase, Phase::Staged) {
            *phase = self.unstage_failed(mount, text).await;
        }
    }

    pub(super) async fn unstage_failed(&self, mount: &Mount, text: &str) -> Phase {
        let is_kept = self.state.is_storage_at_fault() && self.may_be_kept(mount).await;
        self.unstage(mount, text, if is_kept { UnstageReason::Kept } else { UnstageReason::Failed }).await
    }

    /// Fails the upload. Removes the staged file and releases its quota at once, since others may be waiting for it.
    ///
    /// Returns `false` if the upload was already published or discarded.
    pub async fn fail(&self, mount: &Mount, text: &str) -> bool {
        self.room.charge.fail();
        let mut phase = self.phase.write().await;
        let is_staged = matches!(*phase, Phase::Staged);
        if is_staged {
            *phase = self.unstage(mount, text, UnstageReason::Failed).await;
        }
        is_staged
    }

    /// Ends an upload whose session ended before CLOSE. Keeps its data for resuming if possible.
    pub async fn abandon(&self, mount: &Mount) {
        self.room.charge.fail();
        let mut phase = self.phase.write().await;
        if matches!(*phase, Phase::Staged) {
            let end = if self.may_be_kept(mount).await { UnstageReason::Kept } else { UnstageReason::Interrupted };
            *phase = self.unstage(mount, "the session ended before CLOSE", end).await;
        }
    }

    async fn unstage(&self, mount: &Mount, why: &str, end: UnstageReason) -> Phase {
        self.state.fail(why);
        self.unstaged.cancel();
        mount.remove_upload(self);
        self.release_under(mount).await;
        match if end == UnstageReason::Kept { self.keep(mount).await } else { self.discard(mount).await } {
            Ok(()) => {}
            // The lease is over. The fence will keep the file if the log has a note of it.
            Err(FileError::SessionOver(_) | FileError::Storage(VfsError::Stopped(_))) => self.room.write_off(mount),
            Err(error) => {
                tracing::error!(sender = "upload", %error, "staged file could not be removed");
                self.room.write_off(mount);
                let _ = mount.remove_part(self.staged.name()).await;
                let _ = self.staged.discard().await;
            }
        }
        self.room.give_back(mount).await;
        if end != UnstageReason::Kept {
            // A new file without a part has nothing to continue, and must not replace a file that came later.
            let is_refused = end == UnstageReason::Failed && mount.session.check().is_ok();
            let has_failed = is_refused || self.old_version().is_none();
            let _ = self.end_guard(mount, NoteStep::DropPart { has_failed }).await;
        }
        Phase::Discarded
    }

    async fn discard(&self, mount: &Mount) -> Result<(), FileError> {
        self.give_up_part(mount).await?;
        let Some(stored) = self.room.resumed() else { return Ok(self.staged.discard().await?) };
        // The resumed bytes already count as stored, so they are credited like any removed file.
        self.make_part(mount, if self.is_reviewed() { self.size.load(Ordering::Acquire) } else { stored }).await?;
        mount.delete_part(self.staged.name()).await
    }
}
