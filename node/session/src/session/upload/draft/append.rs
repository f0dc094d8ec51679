//! An append to a stored file is a draft of only the new bytes. CLOSE adds them to the file (protocol rule 11.13).

use std::sync::atomic::Ordering;

use flotilla_model::Permission;
use flotilla_vfs::FileStat;

use super::name::changed_by_another;
use super::{IfTaken, Upload};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Work;
use crate::session::mount::{Change, Mount};

/// The file behind which the client takes its bytes to lie.
#[derive(Clone, Copy)]
pub(super) struct Base {
    length: u64,
    /// Whether the bytes make sense only there, as those of a resume do.
    is_needed: bool,
}

impl Upload {
    pub fn append_to(&self, stored: FileStat, length: u64, needs_same_file: bool) {
        self.set_if_taken(IfTaken::Append);
        self.set_old_version(Some(stored));
        *self.base.lock() = Some(Base { length, is_needed: needs_same_file });
    }

    pub fn began_as_append(&self) -> bool {
        self.base.lock().is_some()
    }

    /// Returns whether the draft holds bytes for a stored file, which has not got them yet.
    pub fn is_pending_append(&self) -> bool {
        self.began_as_append() && !self.unstaged.is_cancelled()
    }

    /// Returns the number of bytes that the client sees before those of the draft.
    pub(super) fn base_length(&self) -> u64 {
        if self.unstaged.is_cancelled() {
            return 0;
        }
        self.base.lock().map_or(0, |base| base.length)
    }

    pub(super) fn needs_base(&self) -> bool {
        self.base.lock().is_some_and(|base| base.is_needed)
    }

    /// Fails unless the append may go on from `named`, which is what has the name now.
    pub(super) fn check_base(&self, named: Option<&FileStat>) -> Result<(), FileError> {
        let Some(base) = *self.base.lock() else { return Ok(()) };
        let is_same_file = named.map(|named| named.inode) == self.old_version().map(|old| old.inode);

        let fits = match named {
            _ if self.has_made_old_version() && !is_same_file => false,
            _ if !base.is_needed => true,
            Some(named) => is_same_file && named.size == base.length,
            None => base.length == 0,
        };
        if fits { Ok(()) } else { Err(changed_by_another()) }
    }

    /// Stores the bytes so far, because the client is about to use the whole file. Its handles then edit that file.
    pub(super) async fn store_append(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        self.staged.mark_writer(&work.guard).await.map_err(|error| mount.failure(error))?;
        self.close(mount, work).await?;

        if let Some(stored) = self.stored.get() {
            stored.is_unreported.store(self.has_new_content.load(Ordering::Acquire), Ordering::Release);
        }
        Ok(())
    }

    /// Like [`Self::store_append`], before a change at an offset. That offset is right only if the bytes so far lie
    /// where the client takes them to be.
    pub async fn store_append_in_place(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        if let Some(base) = &mut *self.base.lock() {
            base.is_needed = true;
        }
        self.store_append(mount, work).await
    }

    /// Ends an append before its size is set, unless it has that size already.
    pub(super) async fn prepare_append_resize(&self, mount: &Mount, work: &Work, size: u64) -> Result<(), FileError> {
        let own_size = self.size.load(Ordering::Acquire);
        let base_length = self.base_length();

        // The client has sent a whole file, as `scp` does over an empty one.
        if base_length == 0 && self.needs_base() && size <= own_size {
            let change = mount.begin_change(work).await?;
            let old = self.at_name(mount, work).await?;
            let may_replace = match &old {
                Some(old) => self.may_replace(mount, &change, old).await?,
                None => true,
            };
            if may_replace {
                *self.base.lock() = None;
                self.set_if_taken(IfTaken::Replace);
                return Ok(());
            }
        }

        if size == base_length + own_size { Ok(()) } else { self.store_append_in_place(mount, work).await }
    }

    /// Authorizes the draft to become the file, because a collector has taken the one that it was opened for.
    pub(super) async fn authorize_new_file(&self, mount: &Mount, change: &Change<'_>) -> Result<(), FileError> {
        let folder = VPath::from_storage(self.target().1).parent();
        mount.authorize_resolved(change, &folder, &[Permission::Upload]).await
    }
}
