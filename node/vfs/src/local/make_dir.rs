//! Creates folders.

use rustix::fs::Mode;

use crate::{Durability, FileKind, GuardRef, VfsResult};

use super::resolve::Access;
use super::root::OpenRoot;
use super::system::{guarded, identity, lstat_cached};

impl OpenRoot {
    pub(super) fn make_dir(&self, path: &[u8], mode: u32, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let resolved = self.resolve(path, access(durability), guard)?;
        let new_mode = self.shared.new_mode(&resolved.folder, mode, guard)?;
        let mode = Mode::from_raw_mode(new_mode.bits);
        // If a file server's reply is lost, this call can report a failure although it has made the folder.
        guarded(guard, || rustix::fs::mkdirat(&resolved.folder, &resolved.name[..], mode))?;
        if self.shared.umask.is_some() && !new_mode.is_under_acl {
            super::set_stat::widen_folder(&resolved.open_path(guard)?, mode, guard)?;
        }
        self.ownership.chown_at(resolved.fs_kind, resolved.place(), FileKind::Directory, guard)?;
        match durability {
            Durability::Close => self.shared.sync_folder(&resolved.folder, guard),
            Durability::None => match lstat_cached(guard, &resolved.folder, &resolved.name)? {
                Some(made) => self.shared.note_unsynced(identity(&made), guard),
                None => Ok(()),
            },
        }
    }
}

/// Returns the access with which to open a folder whose entries will change. The access allows syncing the folder only
/// if `durability` requires a sync.
pub(super) fn access(durability: Durability) -> Access {
    match durability {
        Durability::Close => Access::Sync,
        Durability::None => Access::Names,
    }
}
