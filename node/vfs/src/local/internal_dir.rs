//! The storage's internal `.flotilla` folder. It holds the marker file that identifies the storage, the staging folders
//! for unfinished uploads, and users' directories that an operator must restore.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;

use crate::{GuardRef, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::system::{attempt, vfs_error};
use super::{Shared, marker};

pub(super) const INTERNAL_DIR: &str = ".flotilla";
/// The folder for users' directories that a race moved into a staging folder and that could not be moved back. An
/// operator must restore them.
pub(super) const KEPT: &str = "kept";

/// The number of attempts to create and open a folder that is being removed concurrently.
const TRIES: usize = 16;

/// Returns whether a name is `.flotilla`, ignoring ASCII case as some file systems do.
pub(super) fn is_internal(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(INTERNAL_DIR.as_bytes())
}

pub(super) fn folder_flags() -> OFlags {
    OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC
}

/// Opens an internal folder, without following symlinks or crossing mounts. Returns `None` if it is missing.
pub(super) fn enter(fs_kind: FsKind, guard: &GuardRef, parent: impl AsFd, name: &str) -> VfsResult<Option<OwnedFd>> {
    match fs_kind.open(guard, &parent, name.as_bytes(), folder_flags(), Mode::empty())? {
        Ok(folder) => Ok(Some(folder)),
        Err(Errno::NOENT) => Ok(None),
        Err(errno) => Err(vfs_error(errno)),
    }
}

/// Opens an internal folder, creating it with mode 0700 if it is missing. Also returns whether it was created.
pub(super) fn enter_or_make(
    fs_kind: FsKind,
    guard: &GuardRef,
    parent: impl AsFd,
    name: &str,
) -> VfsResult<(OwnedFd, bool)> {
    let mut made = false;
    for _ in 0..TRIES {
        if let Some(folder) = enter(fs_kind, guard, &parent, name)? {
            return Ok((folder, made));
        }
        match attempt(guard, || rustix::fs::mkdirat(&parent, name, Mode::RWXU))? {
            Ok(()) => made = true,
            Err(Errno::EXIST) => {}
            Err(errno) => return Err(vfs_error(errno)),
        }
    }
    Err(VfsError::Io(std::io::Error::other(format!("folder {name} vanishes as often as it is made"))))
}

/// Calls `probe` with the open `.flotilla` folder, to test file system features there. If the folder had to be created,
/// it is removed afterwards.
pub(super) fn with_probe_folder<T>(
    fs_kind: FsKind,
    storage: &OwnedFd,
    probe: impl Fn(BorrowedFd<'_>) -> VfsResult<T>,
) -> VfsResult<T> {
    let guard = crate::NoGuard::shared();
    for _ in 0..TRIES {
        let (internal_dir, made) = enter_or_make(fs_kind, &guard, storage, INTERNAL_DIR)?;
        let probed = probe(internal_dir.as_fd());
        if made {
            // This rightly fails if another node has written the marker meanwhile.
            let _ = rustix::fs::unlinkat(storage, INTERNAL_DIR, AtFlags::REMOVEDIR);
        }
        match probed {
            // Another node's probe removed the folder concurrently.
            Err(VfsError::NotFound) => {}
            other => return other,
        }
    }
    Err(VfsError::Io(std::io::Error::other("the folder for probing vanishes as often as it is made")))
}

impl Shared {
    /// Returns the open `.flotilla` folder. Fails if the marker file that identifies the storage is missing.
    pub(super) fn internal_dir(&self, guard: &GuardRef) -> VfsResult<Arc<OwnedFd>> {
        if let Some(known) = self.cached_internal_dir() {
            return Ok(known);
        }
        let without_marker = || super::refused(&self.path, "there is no marker: the share may not be mounted");
        let internal_dir = enter(self.fs_kind, guard, &self.folder, INTERNAL_DIR)?.ok_or_else(without_marker)?;
        self.fs_kind.lstat(guard, &internal_dir, marker::MARKER.as_bytes())?.ok_or_else(without_marker)?;
        let internal_dir = Arc::new(internal_dir);
        self.cache_internal_dir(Some(internal_dir.clone()));
        Ok(internal_dir)
    }

    fn cached_internal_dir(&self) -> Option<Arc<OwnedFd>> {
        self.internal_dir.lock().clone()
    }

    pub(super) fn cache_internal_dir(&self, internal_dir: Option<Arc<OwnedFd>>) {
        *self.internal_dir.lock() = internal_dir;
    }
}
