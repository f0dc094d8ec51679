//! Creates hard links. A symlink is linked itself, not followed.

use crate::{Durability, GuardRef, VfsError, VfsResult};

use super::make_dir::access;
use super::resolve::Access;
use super::root::OpenRoot;
use super::system::inode_name;

impl OpenRoot {
    pub(super) fn hard_link(&self, from: &[u8], to: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        if !self.shared.features().capability.hard_links {
            return Err(VfsError::Unsupported("this storage has no hard links"));
        }
        let from = self.resolve(from, Access::Names, guard)?;
        let to = self.resolve(to, access(durability), guard)?;
        guard.may_move(inode_name(&from.stat(guard)?))?;
        from.fs_kind.link(guard, from.place(), to.place())?;
        self.shared.sync_if_durable(&to.folder, durability, guard).map_err(VfsError::made)
    }
}
