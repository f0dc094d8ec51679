//! Renames an entry without replacing the target (protocol rule 8.9).

use std::sync::Arc;

use rustix::fs::{RenameFlags, Statx};

use crate::{Durability, FileKind, GuardRef, NameUse, VfsError, VfsResult};

use super::aside::{Aside, Goal};
use super::make_dir::access;
use super::resolve::ResolvedPath;
use super::root::OpenRoot;
use super::system::{guarded, identity, kind, lstat_cached};

/// A rename that the user may make. The two roots are on one mount.
pub(super) struct Rename<'a> {
    pub source_root: &'a OpenRoot,
    pub from: &'a ResolvedPath,
    /// What was found at `from`.
    pub source: Statx,
    pub target_root: &'a OpenRoot,
    pub to: &'a ResolvedPath,
    pub epoch: u64,
    /// The guard for the target's root.
    pub guard: &'a GuardRef,
}

impl Rename<'_> {
    pub fn to_free_name(&self) -> VfsResult<()> {
        if !self.needs_private_name() {
            return self.directly_to_free_name();
        }

        let shared = &self.target_root.shared;
        shared.require_free(self.guard, self.to.place())?;

        let source = self.set_source_aside()?;
        let moved = shared.move_to_free_name(self.guard, source.place(), self.to.place());
        source.settle(moved)
    }

    /// Returns whether the source must be set aside first. A share may lack `RENAME_NOREPLACE`. It also cannot tell a
    /// lost reply from another node's rename of the same file to the same target.
    pub fn needs_private_name(&self) -> bool {
        let shared = &self.target_root.shared;
        kind(&self.source) != FileKind::Directory
            && (shared.fs_kind.is_remote() || !shared.features().capability.no_replace)
    }

    pub fn set_source_aside(&self) -> VfsResult<Aside<'_>> {
        let goal = Goal { path: self.target_root.path_in_storage(self.to.place(), self.guard)?, replacement: None };
        self.source_root.set_aside(self.from.place(), goal, self.epoch, self.guard)
    }

    pub fn directly_to_free_name(&self) -> VfsResult<()> {
        let shared = &self.target_root.shared;
        if shared.features().capability.no_replace {
            return self.directly(RenameFlags::NOREPLACE);
        }

        // If a file server's reply is lost, this rename can report a failure although it has moved the folder.
        // The source is a folder, so at worst it replaces an empty folder that is made between the two steps.
        shared.require_free(self.guard, self.to.place())?;
        self.directly(RenameFlags::empty())
    }

    pub fn directly(&self, flags: RenameFlags) -> VfsResult<()> {
        let from = self.from.place();
        let to = self.to.place();
        guarded(self.guard, || rustix::fs::renameat_with(from.0, from.1, to.0, to.1, flags))
    }
}

impl OpenRoot {
    pub(super) fn rename(
        &self,
        from: &[u8],
        to: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        let from = &self.resolve(from, access(durability), guard)?;
        let to = &self.resolve_beside(from, to, access(durability), guard)?;
        let source = self.authorize_move(from, to, guard)?;

        Rename { source_root: self, from, source, target_root: self, to, epoch, guard }.to_free_name()?;
        self.sync_rename(from, to, durability, guard).map_err(VfsError::made)
    }

    pub(super) fn rename_to_unused(
        &self,
        from: &[u8],
        to: &[u8],
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        let from = &self.resolve(from, access(durability), guard)?;
        let to = &self.resolve_beside(from, to, access(durability), guard)?;
        self.shared.require_free(guard, to.place())?;
        self.authorize_move(from, to, guard)?;

        self.shared.fs_kind.rename_to_unused(guard, from.place(), to.place())?;
        self.sync_rename(from, to, durability, guard)
    }

    /// Checks the user's permission for a rename, and returns the source's metadata. Uses the open parent folders, so
    /// no symlink is resolved again.
    ///
    /// If a folder replaces the source file after this check, that folder is renamed, because no system call renames
    /// only files. The harm is small. A user who may not rename folders can move only a folder that just appeared at
    /// the source path. If permission rules exist below that path, the check refuses files and folders alike.
    pub(super) fn authorize_move(&self, from: &ResolvedPath, to: &ResolvedPath, guard: &GuardRef) -> VfsResult<Statx> {
        let found = from.stat(guard)?;
        let kind = kind(&found);
        self.authorize(&from.folder, &from.name, NameUse::Move(kind), guard)?;
        self.authorize(&to.folder, &to.name, NameUse::Move(kind), guard)?;
        guard.may_move(identity(&found).inode)?;
        Ok(found)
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
                let is_same = Arc::ptr_eq(&from.folder, &to.folder);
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
