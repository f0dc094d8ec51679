//! Makes an upload's folders again if they were removed while it ran (protocol rule 11.9). They looked empty to others.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::fs::{AtFlags, Mode, OFlags, Statx};
use rustix::io::Errno;

use super::attributes::{ACL, Copied, copy_owner, set_acl};
use super::fs_kind::FsKind;
use super::inherit::{DEFAULT_ACL, NFS4_ACL, read_acl};
use super::internal_dir::folder_flags;
use super::stage::Target;
use super::system::{attempt, guarded, inode_name, lease_only, stat_of, vfs_error};
use crate::{Durability, GuardRef, VfsError, VfsResult};

/// The number of an upload's innermost folders that can be made again.
const MAX_DEPTH: usize = 16;

const CANNOT_RESTORE: VfsError = VfsError::Invalid("its folder was removed, and cannot get the same rights again");

/// A folder as it was when an upload began. A share says nothing about a folder once it is removed.
pub(super) struct SeenFolder {
    stat: Statx,
    acls: Vec<(&'static str, Option<Vec<u8>>)>,
}

fn names_of(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty())
}

/// Records `folder` and its ancestors below the root, innermost first. `path` is its canonical path there.
pub(super) fn see_folders(
    fs_kind: FsKind,
    folder: &Arc<OwnedFd>,
    path: &[u8],
    guard: &GuardRef,
) -> VfsResult<Vec<SeenFolder>> {
    let mut folder = Arc::clone(folder);
    let mut seen = Vec::new();
    for depth in 0..names_of(path).count().min(MAX_DEPTH) {
        if depth > 0 {
            let open_parent = || rustix::fs::openat(&folder, "..", OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
            folder = Arc::new(guarded(guard, open_parent)?);
        }

        let mut acls = Vec::new();
        for name in [ACL, DEFAULT_ACL].into_iter().chain(fs_kind.is_nfs().then_some(NFS4_ACL)) {
            acls.push((name, read_acl(&folder, name, guard)?));
        }
        seen.push(SeenFolder { stat: stat_of(guard, &folder)?, acls });
    }
    Ok(seen)
}

impl Target {
    /// Returns the same destination in the folder that has its path now, and makes missing folders. It follows no
    /// symlink, because only this path was authorized.
    pub(super) fn with_folders_restored(mut self, guard: &GuardRef) -> VfsResult<Target> {
        let mut names = Vec::from_iter(names_of(&self.path));
        names.pop();

        let mut folder = Arc::clone(&self.root.folder);
        for (outer, name) in names.iter().enumerate() {
            let seen = self.folders.get(names.len() - 1 - outer);
            folder = Arc::new(match (self.open_folder(&folder, name, guard), seen) {
                (Err(VfsError::NotFound), Some(seen)) => self.make_folder(&folder, name, seen, guard)?,
                (opened, _) => opened?,
            });
        }

        self.folder_inode = inode_name(&stat_of(guard, &folder)?);
        self.folder = folder;
        Ok(self)
    }

    fn open_folder(&self, parent: &OwnedFd, name: &[u8], guard: &GuardRef) -> VfsResult<OwnedFd> {
        self.root.shared.fs_kind.open(guard, parent, name, folder_flags(), Mode::empty())?.map_err(vfs_error)
    }

    fn make_folder(&self, parent: &OwnedFd, name: &[u8], seen: &SeenFolder, guard: &GuardRef) -> VfsResult<OwnedFd> {
        match attempt(guard, || rustix::fs::mkdirat(parent, name, seen.mode()))? {
            Err(Errno::EXIST) => return self.open_folder(parent, name, guard),
            made => made.map_err(vfs_error)?,
        }

        // A cut must not leave the folder with other rights.
        let guard = &lease_only(guard);
        let folder = self.open_folder(parent, name, guard)?;
        if let Err(error) = seen.give_rights(&folder, guard) {
            let _ = rustix::fs::unlinkat(parent, name, AtFlags::REMOVEDIR);
            return Err(error);
        }

        self.root.shared.sync_if_durable(parent, Durability::Close, guard)?;
        Ok(folder)
    }
}

impl SeenFolder {
    fn mode(&self) -> Mode {
        Mode::from_raw_mode(self.stat.stx_mode.into())
    }

    /// Gives `folder` this mode, group and ACL, or fails. Only root can restore the owner too.
    fn give_rights(&self, folder: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        copy_owner(&self.stat, &stat_of(guard, folder)?, folder, guard)?;
        if stat_of(guard, folder)?.stx_mode != self.stat.stx_mode {
            attempt(guard, || rustix::fs::fchmod(folder, self.mode()))?.map_err(|_| CANNOT_RESTORE)?;
        }
        for (name, acl) in &self.acls {
            if set_acl(folder, name, acl.as_deref(), guard)? == Copied::Refused {
                return Err(CANNOT_RESTORE);
            }
        }

        let made = stat_of(guard, folder)?;
        if made.stx_mode == self.stat.stx_mode && made.stx_gid == self.stat.stx_gid {
            Ok(())
        } else {
            Err(CANNOT_RESTORE)
        }
    }
}
