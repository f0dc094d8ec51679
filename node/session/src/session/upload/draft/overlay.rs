//! An overlay is a draft that is written over a stored file from its first byte, without gaps. It replaces the file
//! if it covers it, and otherwise becomes an edit (protocol rule 11.10).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_vfs::{FileStat, VfsError};

use super::name::changed_by_another;
use super::{IfTaken, Phase, Upload};
use crate::files::FileError;
use crate::session::Work;
use crate::session::file::StoredFile;
use crate::session::mount::{Change, Mount};
use crate::session::upload::written::PIECE_BYTES;

impl Upload {
    pub fn lay_over(&self, stored: Arc<StoredFile>) {
        *self.under.lock() = Some(stored);
    }

    pub fn is_over_stored_file(&self) -> bool {
        self.under.lock().is_some()
    }

    fn under(&self) -> Option<Arc<StoredFile>> {
        self.under.lock().clone()
    }

    pub(super) async fn stat_under(&self, mount: &Mount, work: &Work) -> Result<Option<FileStat>, FileError> {
        let Some(under) = self.under() else { return Ok(None) };
        under.file.fstat(&work.guard).await.map(Some).map_err(|error| mount.failure(error))
    }

    /// Closes the file under an overlay, which is an ordinary draft from then on.
    pub(super) async fn release_under(&self, mount: &Mount) {
        let Some(under) = self.under.lock().take() else { return };
        under.release(mount).await;
    }

    /// Turns an overlay into an edit before its size is set, unless it can then replace the stored file.
    pub(super) async fn prepare_resize(&self, mount: &Mount, work: &Work, size: u64) -> Result<(), FileError> {
        let change = mount.begin_change(work).await?;
        let Some(found) = self.stat_under(mount, work).await? else { return Ok(()) };
        if size <= self.size.load(Ordering::Acquire) {
            // A collector may have taken the old file meanwhile.
            let has_left = self.at_name(mount, work).await?.is_none_or(|named| named.inode != found.inode);
            if has_left || self.may_replace(mount, &change, &found).await? {
                return Ok(());
            }
        }
        self.apply_overlay(mount, &change, Some(size), &mut *self.phase.write().await).await
    }

    pub(super) async fn may_replace(
        &self,
        mount: &Mount,
        change: &Change<'_>,
        old: &FileStat,
    ) -> Result<bool, FileError> {
        self.staged.writable(change).may_replace(old, &change.guard).await.map_err(|error| mount.failure(error))
    }

    /// Writes an overlay or an append into the stored file. Does nothing for any other upload.
    pub async fn become_edit(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        if self.is_pending_append() {
            return self.store_append(mount, work).await;
        }

        let change = mount.begin_change(work).await?;
        self.apply_overlay(mount, &change, None, &mut *self.phase.write().await).await
    }

    /// `next_size` is the size that the client is about to set.
    async fn apply_overlay(
        &self,
        mount: &Mount,
        change: &Change<'_>,
        next_size: Option<u64>,
        phase: &mut Phase,
    ) -> Result<(), FileError> {
        let Some((under, found)) = self.under().zip(self.stat_under(mount, change).await?) else { return Ok(()) };
        self.state.check()?;

        // Another job has added to the empty file of an exclusive creation, whose bytes would now overwrite that.
        if self.has_made_old_version() && found.size > 0 {
            return Err(changed_by_another());
        }

        let covers = self.size.load(Ordering::Acquire) >= found.size.min(next_size.unwrap_or(u64::MAX));
        if !covers && self.min_size.load(Ordering::Acquire) > 0 {
            return Err(FileError::UploadTaken);
        }

        self.merge(mount, change, under, phase).await?;
        if covers { self.end_other_notes(mount).await } else { Ok(()) }
    }

    /// Ends an overlay whose size was not set. It stays a draft only if its publication has the result of an edit.
    pub(super) async fn finish_overlay(
        &self,
        mount: &Mount,
        change: &Change<'_>,
        phase: &mut Phase,
    ) -> Result<(), FileError> {
        let Some(under) = self.under() else { return Ok(()) };

        // One write fills a lock file. A replacement would free its name for a moment on SMB.
        if self.has_made_old_version() && self.size.load(Ordering::Acquire) <= PIECE_BYTES {
            return self.apply_overlay(mount, change, None, phase).await;
        }

        // The sync comes first, to keep the time between the checks and the publication short.
        self.note_outcome(mount, self.staged.sync(&change.guard)).await?;
        let is_shared = under.file.has_other_writer().await;
        let named = self.at_name(mount, change).await?.filter(|named| named.inode == under.file.inode());
        let size = self.size.load(Ordering::Acquire);

        // A collector has taken the old bytes, so an edit would put the new ones into no file.
        if named.is_none() && under.file.writable(change).has_lost_its_name(&change.guard).await.unwrap_or(true) {
            if self.has_made_old_version() || self.old_version().is_some_and(|old| old.size > size) {
                return Err(VfsError::Stale.into());
            }
            self.set_if_taken(IfTaken::Yield);
            self.release_under(mount).await;
            return Ok(());
        }

        let replaceable_size = if self.has_made_old_version() { 0 } else { size };
        if let Some(old) = named.filter(|old| !is_shared && old.links == 1 && old.size <= replaceable_size)
            && self.may_replace(mount, change, &old).await?
        {
            self.release_under(mount).await;
            return Ok(());
        }
        self.apply_overlay(mount, change, None, phase).await
    }
}
