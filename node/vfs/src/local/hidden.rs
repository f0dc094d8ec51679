//! Keeps clients out of `.flotilla` when their root is the storage's top folder. Checks both name and inode, so
//! symlinks cannot bypass it.

use std::os::fd::{AsFd, OwnedFd};

use rustix::fs::{Mode, OFlags};

use crate::{GuardRef, VfsError, VfsResult};

use super::internal_dir::is_internal;
use super::root::OpenRoot;
use super::system::{guarded, identity, lstat_cached, stat_of};

/// A bound on folder depth, given by the maximum path length.
const DEPTH_MAX: usize = 4096;

impl OpenRoot {
    /// Fails if `folder` is `.flotilla` or inside it, by checking each ancestor. A concurrent rename cannot defeat the
    /// check, because folders never move out of `.flotilla`.
    pub(super) fn refuse_internal_dir(&self, folder: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        let Some(internal_dir) = self.hidden_dir else { return Ok(()) };
        let mut above: Option<OwnedFd> = None;
        for _ in 0..DEPTH_MAX {
            let current = above.as_ref().unwrap_or(folder);
            let id = identity(&stat_of(guard, current)?);
            if id == self.identity {
                return Ok(());
            }
            if id == internal_dir {
                break;
            }
            above = Some(step_up(current, guard)?);
        }
        Err(VfsError::Denied)
    }

    /// Fails if `name` in `folder` refers to the storage's `.flotilla`, in any letter case or other spelling that the
    /// file system treats as equal.
    pub(super) fn refuse_internal_name(&self, folder: &OwnedFd, name: &[u8], guard: &GuardRef) -> VfsResult<()> {
        let Some(internal_dir) = self.hidden_dir else { return Ok(()) };
        if !self.is_top(folder, guard)? {
            return Ok(());
        }
        if is_internal(name) || lstat_cached(guard, folder, name)?.is_some_and(|stat| identity(&stat) == internal_dir) {
            return Err(VfsError::Denied);
        }
        Ok(())
    }

    fn is_top(&self, folder: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
        Ok(identity(&stat_of(guard, folder)?) == self.identity)
    }
}

fn step_up(folder: impl AsFd, guard: &GuardRef) -> VfsResult<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    guarded(guard, || rustix::fs::openat(&folder, c"..", flags, Mode::empty()))
}
