//! Implements posix-rename, which replaces a file at the target (protocol rule 8.3).
//!
//! It never uses `RENAME_EXCHANGE`. If the node crashed just after the swap, the client's retry would restore the old
//! file and remove the new one.

use std::sync::Arc;

use rustix::fs::AtFlags;
use rustix::io::Errno;

use crate::{Durability, FileKind, GuardRef, NameUse, VfsError, VfsResult};

use super::capture::LocalCapture;
use super::rename::rename_plainly;
use super::resolve::{Access, ResolvedPath};
use super::root::OpenRoot;
use super::staging::StagingFolder;
use super::system::{attempt, kind, vfs_error};

/// The maximum number of attempts at one rename. A retry happens only if another session changes the source or the
/// target between two system calls.
const TRIES: usize = 64;

impl OpenRoot {
    pub(super) fn rename_over(
        &self,
        from: &[u8],
        to: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Option<LocalCapture>> {
        let from = self.resolve(from, Access::Sync, guard)?;
        let to = self.resolve(to, Access::Sync, guard)?;
        self.move_over([&from, &to], || self.authorize_move(&from, &to, guard), epoch, durability, guard)
    }

    /// Renames `from` over `to`, which lies in this root. `authorize` runs before each attempt, and returns the
    /// source's file type.
    pub(super) fn move_over(
        &self,
        [from, to]: [&ResolvedPath; 2],
        authorize: impl Fn() -> VfsResult<FileKind>,
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Option<LocalCapture>> {
        for _ in 0..TRIES {
            let moved = authorize()?;
            let old = to.lstat(guard)?.as_ref().map(kind);
            if let Some(old) = old {
                self.authorize(&to.folder, &to.name, NameUse::Replace(old), guard)?;
            }
            let replaced = match old {
                None => match self.move_to_free_name(from, to, guard) {
                    Err(VfsError::Exists) => continue,
                    Err(VfsError::Unsupported(_)) => rename_plainly(from, to, guard).map(|()| None),
                    other => other.map(|()| None),
                },
                // Folders are not counted, so they need no capture. The kernel never lets a folder and a file replace
                // each other.
                Some(FileKind::Directory) if moved != FileKind::Directory => Err(VfsError::IsDirectory),
                Some(FileKind::Directory) => rename_plainly(from, to, guard).map(|()| None),
                Some(_) if moved == FileKind::Directory => Err(VfsError::NotDirectory),
                Some(_) => match self.replace_file(from, to, epoch, guard)? {
                    None => continue,
                    captured => Ok(captured),
                },
            }?;
            let settled = self.sync_rename(from, to, durability, guard);
            return match replaced {
                Some(captured) => captured.after_sync(settled, durability).map(Some),
                None => settled.map(|()| None),
            };
        }
        Err(VfsError::Io(std::io::Error::other("the names change as often as they are looked at")))
    }

    /// Renames `from` over the file `to`, and returns the replaced file so that its quota can be freed. Returns `None`
    /// if `to` has vanished and the caller should retry.
    fn replace_file(
        &self,
        from: &ResolvedPath,
        to: &ResolvedPath,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Option<LocalCapture>> {
        let staging = self.staging(epoch, guard)?;
        let Some(link) = self.link_into(&staging, to, guard)? else { return Ok(None) };
        if let Err(error) = rename_plainly(from, to, guard) {
            if let Some(link) = link {
                let _ = rustix::fs::unlinkat(&staging.folder, link, AtFlags::empty());
            }
            return Err(error);
        }
        Ok(Some(LocalCapture::new(staging, link, vec![to.folder.clone(), from.folder.clone()])))
    }

    /// Hard-links the file about to be replaced into the staging folder, and returns the link's name. `None` means that
    /// the file has vanished. `Some(None)` means that it cannot be linked, so replacing it frees no quota.
    fn link_into(
        &self,
        staging: &Arc<StagingFolder>,
        to: &ResolvedPath,
        guard: &GuardRef,
    ) -> VfsResult<Option<Option<String>>> {
        if !self.shared.capability.hard_links {
            return Ok(Some(None));
        }
        let link = staging.fresh_name('c');
        match attempt(guard, || rustix::fs::linkat(&to.folder, &to.name[..], &staging.folder, &link, AtFlags::empty()))?
        {
            // The name is unique, so EEXIST means that the link was created and the reply was lost.
            Ok(()) | Err(Errno::EXIST) => Ok(Some(Some(link))),
            Err(Errno::NOENT | Errno::STALE) => match staging.missing_error(guard) {
                VfsError::NotFound => Ok(None),
                error => Err(error),
            },
            // Too many links, or the system forbids links to others' files. If a folder took the name, the rename
            // fails.
            Err(Errno::MLINK | Errno::PERM | Errno::ACCESS | Errno::OPNOTSUPP) => Ok(Some(None)),
            Err(errno) => Err(vfs_error(errno)),
        }
    }
}
