//! Keeps the synced part of an upload whose storage fails (protocol rule 11.3).

use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_vfs::{VfsError, VfsResult};

use super::Upload;
use super::note::NoteState;
use crate::files::FileError;
use crate::session::mount::Mount;

/// The pause between attempts to move a part out of staging.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

impl Upload {
    /// Runs a write or a sync, and records its failure.
    pub(super) async fn note_outcome(
        &self,
        mount: &Mount,
        call: impl Future<Output = VfsResult<()>>,
    ) -> Result<(), FileError> {
        let _running = self.storage_calls.read().await;
        self.state.note(call.await.map_err(|error| mount.failure(error)))
    }

    /// Runs a sync, and records how many bytes it has made safe.
    pub(super) async fn note_sync(
        &self,
        mount: &Mount,
        sync: impl Future<Output = VfsResult<()>>,
    ) -> Result<(), FileError> {
        let length = self.length_to_keep();
        self.note_outcome(mount, sync).await?;

        // The kernel reports lost data only once, and may have told a concurrent call.
        drop(self.storage_calls.write().await);
        if self.state.check().is_ok() {
            self.synced_length.fetch_max(length, Ordering::AcqRel);
        }
        Ok(())
    }

    /// Makes the upload resumable again after publishing has failed. The file must be known to have got no name.
    pub(super) async fn note_again(&self, mount: &Mount) {
        let guard = mount.session.lease_guard();
        let Ok(own) = self.staged.fstat(&guard).await else { return };
        let Ok(named) = self.staged.in_the_way(&guard).await else { return };
        if own.links != 1 || named.is_some_and(|named| named.inode == own.inode) || self.is_reviewed() {
            return;
        }

        // An upload that guards its name still has its note.
        if self.guards_name.load(Ordering::Acquire)
            || matches!(mount.note(self.staged.name(), self.first_note(mount)).await, Ok(true))
        {
            *self.note.lock().await = NoteState::Confirmed;
        }
    }

    /// Keeps a part that the storage can neither cut nor move now. The whole file stays charged.
    pub(super) async fn keep_in_staging(&self, mount: &Mount) -> Result<(), FileError> {
        let file = self.staged.name().to_owned();
        self.room.write_off(mount);
        mount.resumes().note_length(&file, self.synced_length.load(Ordering::Acquire), true).await?;

        tokio::spawn(tokio::time::timeout(mount.config().keep, move_when_possible(mount.clone(), file)));
        Ok(())
    }
}

/// Moves a part out of staging once the storage works. A resume or the fence may do so first.
async fn move_when_possible(mount: Mount, file: String) -> Result<(), FileError> {
    loop {
        tokio::time::sleep(RETRY_INTERVAL).await;

        let noted = mount.session.state().noted_uploads(mount.account_id).iter().find(|it| it.file == file).cloned();
        if noted.as_ref().is_some_and(|noted| noted.writer.is_some()) {
            return Ok(());
        }

        let is_unwanted = noted.is_none_or(|noted| !noted.has_file());
        let guard = mount.session.lease_guard();
        match mount.parts()?.set_aside(&file, mount.session.epoch(), &guard).await {
            // This file may be the one that fills the storage.
            Err(VfsError::NoSpace) if is_unwanted => {
                mount.parts()?.unlink_staged(&file, mount.session.epoch(), &guard).await?;
                mount.note_uncredited();
                return Ok(());
            }
            Err(error) if error.is_storage_fault() => {}
            // If the session has ended, the next scan deletes a part without a note.
            Ok(()) if is_unwanted => return mount.delete_part(&file).await,
            moved => return Ok(moved?),
        }
    }
}
