//! Creates and reads symlinks. Targets are stored as given, and resolving them never leaves the root.

use crate::{Durability, FileKind, GuardRef, VfsError, VfsResult};

use super::make_dir::access;
use super::resolve::Access;
use super::root::OpenRoot;
use super::system::{attempt, guarded, vfs_error};
use rustix::io::Errno;

impl OpenRoot {
    pub(super) fn symlink(
        &self,
        path: &[u8],
        target: &[u8],
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        if target.is_empty() || target.contains(&0) {
            return Err(VfsError::Invalid("a symlink's target is empty or contains NUL"));
        }
        let resolved = self.resolve(path, access(durability), guard)?;
        guarded(guard, || rustix::fs::symlinkat(target, &resolved.folder, &resolved.name[..]))?;
        let given = self.ownership.chown_at(resolved.fs_kind, resolved.place(), FileKind::Symlink, guard);
        given.and_then(|()| self.shared.sync_if_durable(&resolved.folder, durability, guard)).map_err(VfsError::made)
    }

    pub(super) fn read_link(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>> {
        let resolved = self.resolve(path, Access::Names, guard)?;
        match attempt(guard, || rustix::fs::readlinkat(&resolved.folder, &resolved.name[..], Vec::new()))? {
            Ok(target) => Ok(target.into_bytes()),
            Err(Errno::INVAL) => Err(VfsError::Invalid("not a symbolic link")),
            Err(errno) => Err(vfs_error(errno)),
        }
    }
}
