//! Moves a file without overwriting the destination, by whichever method the file system supports.

use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, RenameFlags};
use rustix::io::Errno;

use crate::{GuardRef, NoGuard, VfsError, VfsResult};

use super::Shared;
use super::system::guarded;

const LINK_FORBIDDEN: VfsError =
    VfsError::Invalid("the service needs write access to rename this file on this share: use posix-rename");

/// A name in an open folder.
pub(super) type EntryRef<'a> = (&'a OwnedFd, &'a [u8]);

impl Shared {
    /// Moves a file (not a directory) to a free name, by a no-replace rename or else by link and unlink. `from`
    /// must be a private name, because the unlink takes whichever file has it by then.
    ///
    /// Fails with [`VfsError::Exists`] if the name is taken, and with [`VfsError::Unsupported`] if neither method
    /// works.
    pub(super) fn place_new(&self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        if self.features().capability.no_replace {
            let call = || rustix::fs::renameat_with(from.0, from.1, to.0, to.1, RenameFlags::NOREPLACE);
            return self.fs_kind.rename(guard, from, to, call);
        }
        if !self.features().moves_by_link {
            return Err(VfsError::Unsupported("this storage can neither refuse to replace a name nor link"));
        }
        self.fs_kind.link_from_staging(guard, from, to)?;
        unlink_placed(from);
        Ok(())
    }

    /// Like [`Self::place_new`], for any entry. Where the link is forbidden, checks that the name is free and then
    /// renames. That replaces a file which takes the name between the two steps.
    pub(super) fn move_private(&self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        match self.place_new(guard, from, to) {
            Err(error) if !self.features().capability.no_replace && forbids_link(&error) => {
                self.check_and_rename(guard, from, to)
            }
            placed => placed,
        }
    }

    /// Like [`Self::move_private`], but refuses a file that the storage could link and may not. Its rename could
    /// replace an upload that was just acknowledged.
    pub(super) fn move_to_free_name(&self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        if self.features().capability.no_replace || !self.features().moves_by_link {
            return self.move_private(guard, from, to);
        }

        match self.place_new(guard, from, to) {
            Err(error) if forbids_link(&error) => Err(LINK_FORBIDDEN),
            placed => placed,
        }
    }

    pub(super) fn check_and_rename(&self, guard: &GuardRef, from: EntryRef<'_>, to: EntryRef<'_>) -> VfsResult<()> {
        self.require_free(guard, to)?;
        self.fs_kind.rename_plainly(guard, from, to)
    }

    pub(super) fn require_free(&self, guard: &GuardRef, (folder, name): EntryRef<'_>) -> VfsResult<()> {
        match self.fs_kind.lstat(guard, folder, name)? {
            Some(_) => Err(VfsError::Exists),
            None => Ok(()),
        }
    }
}

/// Removes the private name of a file that is in place. That needs no guard, and a failure loses only a later credit.
pub(super) fn unlink_placed(private: EntryRef<'_>) {
    if let Err(error) = unlink_if_present(&NoGuard::shared(), private) {
        tracing::warn!(%error, "a second link of a placed file stays in staging");
    }
}

/// A folder cannot be linked. Under `fs.protected_hardlinks`, neither can another user's file that one may not write.
pub(super) fn forbids_link(error: &VfsError) -> bool {
    match error {
        VfsError::Denied | VfsError::Unsupported(_) => true,
        VfsError::Io(error) => Errno::from_io_error(error) == Some(Errno::MLINK),
        _ => false,
    }
}

pub(super) fn unlink_if_present(guard: &GuardRef, (folder, name): EntryRef<'_>) -> VfsResult<()> {
    match guarded(guard, || rustix::fs::unlinkat(folder, name, AtFlags::empty())) {
        Err(VfsError::NotFound) => Ok(()),
        other => other,
    }
}
