//! Removes an empty folder.

use rustix::fs::{AtFlags, Mode, OFlags};

use crate::{Durability, GuardRef, VfsError, VfsResult};

use super::fence::each_name;
use super::make_dir::access;
use super::place::unlink_if_present;
use super::resolve::ResolvedPath;
use super::root::OpenRoot;
use super::system::guarded;
use super::temporary_names::is_temporary;

impl OpenRoot {
    pub(super) fn remove_dir(&self, path: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let resolved = self.resolve(path, access(durability), guard)?;
        let remove = || guarded(guard, || rustix::fs::unlinkat(&resolved.folder, &resolved.name, AtFlags::REMOVEDIR));

        match remove() {
            Err(VfsError::NotEmpty) if self.clear_temporary_names(&resolved, guard).is_ok() => remove()?,
            removed => removed?,
        }
        self.shared.sync_if_durable(&resolved.folder, durability, guard)
    }

    /// Empties a folder that has only temporary names. A crash leaves them behind, and no client can remove them.
    ///
    /// On NFS, the folder cannot be removed while this node still sends a replaced file of it to a client.
    fn clear_temporary_names(&self, folder: &ResolvedPath, guard: &GuardRef) -> VfsResult<()> {
        let folder = folder.open(OFlags::RDONLY | OFlags::DIRECTORY, Mode::empty(), guard)?;
        let require_temporary =
            |name: &[u8]| if is_temporary(self.shared.fs_kind, name) { Ok(()) } else { Err(VfsError::NotEmpty) };

        each_name(&self.shared, &folder, guard, require_temporary)?;
        each_name(&self.shared, &folder, guard, |name| {
            require_temporary(name)?;
            unlink_if_present(guard, (&folder, name))
        })
    }
}
