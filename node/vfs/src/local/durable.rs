//! Tracks and syncs a file's parent folders, so that its whole path survives a power cut (protocol rule 8.6).

use std::collections::HashSet;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Mutex, MutexGuard};

use rustix::fs::{Mode, OFlags};

use crate::{Durability, GuardRef, VfsResult};

use super::Shared;
use super::resolve::Access;
use super::root::OpenRoot;
use super::system::{Identity, attempt, guarded, identity, stat_of};

/// The maximum number of tracked unsynced folders. Beyond it, the whole file system is synced.
const UNSYNCED_MAX: usize = 4096;
/// A bound on folder depth, given by the maximum path length.
const DEPTH_MAX: usize = 4096;

/// The folders that this node created or moved under durability `none`. Their entries in their parents may not be
/// durable.
#[derive(Default)]
pub(super) struct UnsyncedFolders(Mutex<HashSet<Identity>>);

impl UnsyncedFolders {
    fn set(&self) -> MutexGuard<'_, HashSet<Identity>> {
        self.0.lock().expect("no holder of this lock panics")
    }

    fn contains(&self, folder: Identity) -> bool {
        self.set().contains(&folder)
    }

    fn is_empty(&self) -> bool {
        self.set().is_empty()
    }
}

impl Shared {
    /// Returns whether the next [`Self::note_unsynced`] may sync the whole file system.
    pub(super) fn unsynced_is_full(&self) -> bool {
        self.unsynced.set().len() >= UNSYNCED_MAX
    }

    /// Records that the entry of `folder` in its parent is not synced.
    pub(super) fn note_unsynced(&self, folder: Identity, guard: &GuardRef) -> VfsResult<()> {
        let is_full = {
            let mut set = self.unsynced.set();
            set.insert(folder);
            set.len() > UNSYNCED_MAX
        };
        if is_full { self.sync_all(guard) } else { Ok(()) }
    }

    fn sync_all(&self, guard: &GuardRef) -> VfsResult<()> {
        let noted = self.unsynced.set().clone();
        self.sync_file_system(guard)?;
        self.unsynced.set().retain(|folder| !noted.contains(folder));
        Ok(())
    }

    /// Makes the changes of all folders durable. This proves nothing about the content of files.
    ///
    /// `syncfs` reports once that any file's write has failed since the last call, for example on a share that was full
    /// days ago. Only a second error shows that the file system cannot be synced now.
    pub(super) fn sync_file_system(&self, guard: &GuardRef) -> VfsResult<()> {
        let sync = || rustix::fs::syncfs(&self.folder);
        if attempt(guard, sync)?.is_ok() {
            return Ok(());
        }

        guarded(guard, sync)
    }

    /// Syncs a folder, and each entry on its path that this node has left unsynced.
    pub(super) fn sync_folder(&self, folder: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        guarded(guard, || rustix::fs::fsync(folder))?;
        if self.unsynced.is_empty() { Ok(()) } else { self.sync_ancestors(folder, guard) }
    }

    /// Makes the path to `folder` durable. If a folder on that path was created or moved without a sync, its parent is
    /// synced now. Checks all levels up to the storage's top folder, because any ancestor may have been moved.
    fn sync_ancestors(&self, folder: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        let mut above: Option<OwnedFd> = None;
        for _ in 0..DEPTH_MAX {
            let current = above.as_ref().unwrap_or(folder);
            let id = identity(&stat_of(guard, current)?);
            if id == self.folder_identity {
                break;
            }
            let parent = parent_of(current, guard)?;
            if self.unsynced.contains(id) {
                guarded(guard, || rustix::fs::fsync(&parent))?;
                self.unsynced.set().remove(&id);
            }
            above = Some(parent);
        }
        Ok(())
    }

    /// Syncs a changed folder if the durability requires it.
    pub(super) fn sync_if_durable(&self, folder: &OwnedFd, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        match durability {
            Durability::Close => self.sync_folder(folder, guard),
            Durability::None => Ok(()),
        }
    }
}

impl OpenRoot {
    pub(super) fn sync_name(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        self.shared.sync_folder(&self.resolve(path, Access::Sync, guard)?.folder, guard)
    }
}

/// Opens a folder's parent. The folder must be known to be under a root.
fn parent_of(folder: impl AsFd, guard: &GuardRef) -> VfsResult<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    guarded(guard, || rustix::fs::openat(&folder, c"..", flags, Mode::empty()))
}
