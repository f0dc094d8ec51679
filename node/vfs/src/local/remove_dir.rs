//! Removes an empty folder.

use rustix::fs::AtFlags;

use crate::{Durability, GuardRef, VfsResult};

use super::make_dir::access;
use super::root::OpenRoot;
use super::system::guarded;

impl OpenRoot {
    pub(super) fn remove_dir(&self, path: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let resolved = self.resolve(path, access(durability), guard)?;
        guarded(guard, || rustix::fs::unlinkat(&resolved.folder, &resolved.name[..], AtFlags::REMOVEDIR))?;
        self.shared.sync_if_durable(&resolved.folder, durability, guard)
    }
}
