//! Implements posix-rename, which replaces a file at the target (protocol rule 8.3).
//!
//! It never uses `RENAME_EXCHANGE`. If the node crashed just after the swap, the client's retry would restore the old
//! file and remove the new one.

use rustix::fs::{Mode, RenameFlags, Statx};

use crate::{Durability, FileKind, GuardRef, NameUse, VfsError, VfsResult};

use super::capture::LocalCapture;
use super::place::EntryRef;
use super::rename::Rename;
use super::replace::Replaced;
use super::resolve::Access;
use super::root::OpenRoot;
use super::system::{guarded, identity, kind, lease_only};

/// The maximum number of attempts at one rename. A retry happens only if another session changes the target
/// between two system calls.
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
        self.refuse_stranded(to, guard)?;
        let from = &self.resolve(from, Access::Sync, guard)?;
        let to = &self.resolve_beside(from, to, Access::Sync, guard)?;
        let source = self.authorize_move(from, to, guard)?;

        Rename { source_root: self, from, source, target_root: self, to, epoch, guard }.over_target(durability)
    }
}

impl Rename<'_> {
    /// Renames the source over whatever is at the target, and syncs the folders. Returns the replaced file.
    pub fn over_target(&self, durability: Durability) -> VfsResult<Option<LocalCapture>> {
        let old = self.authorize_target()?;
        let replaced = if !self.needs_private_name() {
            self.replace(self.from.place(), old)?
        } else if self.are_names_of_one_file(old)? {
            // As in rename(2), both names stay.
            None
        } else {
            let source = self.set_source_aside()?;
            let replaced = self.replace(source.place(), old);
            source.settle(replaced)?
        };

        let settled = self.target_root.sync_rename(self.from, self.to, durability, self.guard);
        match replaced {
            Some(captured) => captured.after_sync(settled, durability).map(Some),
            None => settled.map(|()| None).map_err(VfsError::made),
        }
    }

    /// Returns what is at the target. Fails if the source may not replace it.
    fn authorize_target(&self) -> VfsResult<Option<Statx>> {
        let Some(old) = self.to.lstat(self.guard)? else { return Ok(None) };
        self.authorize_replace(kind(&old))?;

        match (kind(&self.source) == FileKind::Directory, kind(&old) == FileKind::Directory) {
            (false, true) => Err(VfsError::IsDirectory),
            (true, false) => Err(VfsError::NotDirectory),
            _ => Ok(Some(old)),
        }
    }

    fn authorize_replace(&self, old: FileKind) -> VfsResult<()> {
        self.target_root.authorize(&self.to.folder, &self.to.name, NameUse::Replace(old), self.guard)
    }

    fn are_names_of_one_file(&self, old: Option<Statx>) -> VfsResult<bool> {
        let source = identity(&self.source);
        // The second look fails if another worker has just made the same rename.
        Ok(old.is_some_and(|old| identity(&old) == source) && identity(&self.from.stat(self.guard)?) == source)
    }

    /// Moves the source from its present name `held` to the target, where `old` was found.
    fn replace(&self, held: EntryRef<'_>, mut old: Option<Statx>) -> VfsResult<Option<LocalCapture>> {
        for _ in 0..TRIES {
            match old {
                None => match self.take_free_name(held) {
                    Err(VfsError::Exists) => {}
                    moved => return moved.map(|()| None),
                },
                // Folders are not counted, so they need no capture.
                Some(old) if kind(&old) == FileKind::Directory => return self.replace_folder(&old).map(|()| None),
                Some(_) => {
                    if let Some(captured) = self.replace_file(held)? {
                        return Ok(Some(captured));
                    }
                }
            }
            old = self.authorize_target()?;
        }
        Err(VfsError::Io(std::io::Error::other("the name changes as often as it is looked at")))
    }

    fn take_free_name(&self, held: EntryRef<'_>) -> VfsResult<()> {
        if !self.needs_private_name() {
            return self.directly_to_free_name();
        }

        // The link is needed only to protect a file that arrives meanwhile from a user who may not replace it.
        let shared = &self.target_root.shared;
        if !shared.features().capability.no_replace && self.authorize_replace(FileKind::File).is_ok() {
            return shared.fs_kind.rename_plainly(self.guard, held, self.to.place());
        }
        shared.move_to_free_name(self.guard, held, self.to.place())
    }

    /// Returns `None` if the file at the target has vanished.
    fn replace_file(&self, held: EntryRef<'_>) -> VfsResult<Option<LocalCapture>> {
        let staging = self.target_root.staging(self.epoch, self.guard)?;
        let name = match self.target_root.replace_file(held, None, self.to.place(), &staging, self.guard)? {
            Replaced::Captured(name) => Some(name),
            Replaced::NotCaptured => None,
            Replaced::Vanished => return Ok(None),
        };
        Ok(Some(LocalCapture::new(staging, name, vec![self.to.folder.clone(), self.from.folder.clone()])))
    }

    fn replace_folder(&self, old: &Statx) -> VfsResult<()> {
        let renamed = self.directly(RenameFlags::empty());

        // Linux's SMB client removes an empty target before its last attempt.
        if renamed.is_err() && !self.target_root.shared.features().replaces_open_files {
            let mode = Mode::from_raw_mode(old.stx_mode.into());
            let _ = guarded(&lease_only(self.guard), || rustix::fs::mkdirat(&self.to.folder, &self.to.name, mode));
        }
        renamed
    }
}
