//! Moves a file without overwriting the destination, by whichever method the file system supports.

use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, RenameFlags};

use crate::{GuardRef, VfsError, VfsResult};

use super::Shared;

/// A name in an open folder.
pub(super) type EntryRef<'a> = (&'a OwnedFd, &'a [u8]);

impl Shared {
    /// Moves a file (not a directory) to a free name, by a no-replace rename or else by link and unlink.
    ///
    /// Fails with [`VfsError::Exists`] if the name is taken, and with [`VfsError::Unsupported`] if neither method
    /// works.
    pub(super) fn place_new(&self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        if self.capability.no_replace {
            let call = || rustix::fs::renameat_with(from.0, from.1, to.0, to.1, RenameFlags::NOREPLACE);
            return self.fs_kind.rename(guard, from, to, call);
        }
        if !self.moves_by_link {
            return Err(VfsError::Unsupported("this storage can neither refuse to replace a name nor link"));
        }
        self.fs_kind.link_from_staging(guard, from, to)?;
        // The file is in place, so remove the old link without checking the guard. A failure loses only a later credit.
        if let Err(errno) = rustix::fs::unlinkat(from.0, from.1, AtFlags::empty()) {
            tracing::warn!(error = %errno, "a second link of a placed file stays in staging");
        }
        Ok(())
    }
}
