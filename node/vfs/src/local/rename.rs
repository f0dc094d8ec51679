//! Renames an entry without replacing the target.

use rustix::fs::{AtFlags, RenameFlags};

use crate::{Durability, FileKind, GuardRef, NameUse, VfsError, VfsResult};

use super::make_dir::access;
use super::resolve::ResolvedPath;
use super::root::OpenRoot;
use super::system::{guarded, identity, kind, lease_only, lstat_cached, stat_of};

impl OpenRoot {
    pub(super) fn rename(&self, from: &[u8], to: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let from = self.resolve(from, access(durability), guard)?;
        let to = self.resolve(to, access(durability), guard)?;
        self.authorize_move(&from, &to, guard)?;
        self.move_to_free_name(&from, &to, guard)?;
        self.sync_rename(&from, &to, durability, guard)
    }

    /// Checks the user's permission for a rename, and returns the source's file type. Uses the open parent folders, so
    /// no symlink is resolved again.
    ///
    /// If a folder replaces the source file after this check, that folder is renamed, because no system call renames
    /// only files. The harm is small. A user who may not rename folders can move only a folder that just appeared at
    /// the source path. If permission rules exist below that path, the check refuses files and folders alike.
    pub(super) fn authorize_move(
        &self,
        from: &ResolvedPath,
        to: &ResolvedPath,
        guard: &GuardRef,
    ) -> VfsResult<FileKind> {
        let found = from.stat(guard)?;
        let kind = kind(&found);
        self.authorize(&from.folder, &from.name, NameUse::Move(kind), guard)?;
        self.authorize(&to.folder, &to.name, NameUse::Move(kind), guard)?;
        guard.may_move(identity(&found).inode)?;
        Ok(kind)
    }

    pub(super) fn move_to_free_name(&self, from: &ResolvedPath, to: &ResolvedPath, guard: &GuardRef) -> VfsResult<()> {
        if self.shared.capability.no_replace {
            let flags = RenameFlags::NOREPLACE;
            return from.fs_kind.rename(guard, from.place(), to.place(), || {
                rustix::fs::renameat_with(&from.folder, &from.name[..], &to.folder, &to.name[..], flags)
            });
        }
        match kind(&from.stat(guard)?) {
            FileKind::Directory => self.move_folder(from, to, guard),
            _ if self.shared.moves_by_link => link_and_unlink(from, to, guard),
            _ => Err(VfsError::Unsupported("this storage can neither refuse to replace a name nor link")),
        }
    }

    /// Moves a folder with a plain rename, after checking that the target does not exist. At worst this replaces an
    /// empty folder created between the two steps.
    fn move_folder(&self, from: &ResolvedPath, to: &ResolvedPath, guard: &GuardRef) -> VfsResult<()> {
        if to.lstat(guard)?.is_some() {
            return Err(VfsError::Exists);
        }
        rename_plainly(from, to, guard)
    }

    /// Syncs the parent folder of `to`, then that of `from` if it is another. With [`Durability::None`], skips both syncs and, if the
    /// renamed entry is a folder, records it for a later sync.
    pub(super) fn sync_rename(
        &self,
        from: &ResolvedPath,
        to: &ResolvedPath,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        match durability {
            Durability::Close => {
                self.shared.sync_folder(&to.folder, guard)?;
                let [here, there] = [from, to].map(|end| stat_of(guard, &end.folder).map(|found| identity(&found)));
                // Some shares do not tell their folders apart by inode.
                let is_same = from.folder_path == to.folder_path && here? == there?;
                if is_same { Ok(()) } else { self.shared.sync_folder(&from.folder, guard) }
            }
            Durability::None => match lstat_cached(guard, &to.folder, &to.name)? {
                Some(moved) if kind(&moved) == FileKind::Directory => {
                    self.shared.note_unsynced(identity(&moved), guard)
                }
                _ => Ok(()),
            },
        }
    }
}

pub(super) fn rename_plainly(from: &ResolvedPath, to: &ResolvedPath, guard: &GuardRef) -> VfsResult<()> {
    let call = || rustix::fs::renameat(&from.folder, &from.name[..], &to.folder, &to.name[..]);
    from.fs_kind.rename(guard, from.place(), to.place(), call)
}

fn link_and_unlink(from: &ResolvedPath, to: &ResolvedPath, guard: &GuardRef) -> VfsResult<()> {
    from.fs_kind.link(guard, from.place(), to.place())?;
    guarded(&lease_only(guard), || rustix::fs::unlinkat(&from.folder, &from.name[..], AtFlags::empty()))
}
