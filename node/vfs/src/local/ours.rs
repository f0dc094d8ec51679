//! The storage's internal `.flotilla` folder. It holds the marker, the staging folders and directories that were kept
//! aside.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;

use crate::{GuardRef, VfsError, VfsResult};

use super::keeper::Keeper;
use super::system::{attempt, fact};
use super::{Shared, marker};

pub(super) const OURS: &str = ".flotilla";
/// The folder for users' directories that were found in staging. An operator must restore them.
pub(super) const KEPT: &str = "kept";

/// The number of attempts to create and open a folder that is being removed concurrently.
const TRIES: usize = 16;

/// Returns whether a name is `.flotilla`, ignoring ASCII case as some file systems do.
pub(super) fn is_ours(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(OURS.as_bytes())
}

pub(super) fn folder_flags() -> OFlags {
    OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC
}

/// Opens an internal folder, without following symlinks or crossing mounts. Returns `None` if it is missing.
pub(super) fn enter(keeper: Keeper, guard: &GuardRef, parent: impl AsFd, name: &str) -> VfsResult<Option<OwnedFd>> {
    match keeper.open(guard, &parent, name.as_bytes(), folder_flags(), Mode::empty())? {
        Ok(folder) => Ok(Some(folder)),
        Err(Errno::NOENT) => Ok(None),
        Err(errno) => Err(fact(errno)),
    }
}

/// Opens an internal folder, creating it with mode 0700 if it is missing. Also returns whether it was created.
pub(super) fn enter_or_make(
    keeper: Keeper,
    guard: &GuardRef,
    parent: impl AsFd,
    name: &str,
) -> VfsResult<(OwnedFd, bool)> {
    let mut made = false;
    for _ in 0..TRIES {
        if let Some(folder) = enter(keeper, guard, &parent, name)? {
            return Ok((folder, made));
        }
        match attempt(guard, || rustix::fs::mkdirat(&parent, name, Mode::RWXU))? {
            Ok(()) => made = true,
            Err(Errno::EXIST) => {}
            Err(errno) => return Err(fact(errno)),
        }
    }
    Err(VfsError::Io(std::io::Error::other(format!("folder {name} vanishes as often as it is made"))))
}

/// Runs a probe inside `.flotilla`. If the folder was created for the probe, it is removed afterwards.
pub(super) fn with_probe_folder<T>(
    keeper: Keeper,
    storage: &OwnedFd,
    probe: impl Fn(BorrowedFd<'_>) -> VfsResult<T>,
) -> VfsResult<T> {
    let guard = crate::NoGuard::shared();
    for _ in 0..TRIES {
        let (ours, made) = enter_or_make(keeper, &guard, storage, OURS)?;
        let probed = probe(ours.as_fd());
        if made {
            // This rightly fails if another node has written the marker meanwhile.
            let _ = rustix::fs::unlinkat(storage, OURS, AtFlags::REMOVEDIR);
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
    /// Returns the open `.flotilla` folder. Fails if the storage has no marker.
    pub(super) fn ours(&self, guard: &GuardRef) -> VfsResult<Arc<OwnedFd>> {
        if let Some(known) = self.known_ours() {
            return Ok(known);
        }
        let without_marker = || super::refused(&self.path, "there is no marker: the share may not be mounted");
        let ours = enter(self.keeper, guard, &self.folder, OURS)?.ok_or_else(without_marker)?;
        self.keeper.look(guard, &ours, marker::MARKER.as_bytes())?.ok_or_else(without_marker)?;
        let ours = Arc::new(ours);
        self.remember_ours(Some(ours.clone()));
        Ok(ours)
    }

    fn known_ours(&self) -> Option<Arc<OwnedFd>> {
        self.ours.lock().clone()
    }

    pub(super) fn remember_ours(&self, ours: Option<Arc<OwnedFd>>) {
        *self.ours.lock() = ours;
    }
}
