//! Sets the mode of new files, and copies mode, owner and ACL from the file that an upload replaces.

use std::os::fd::OwnedFd;

use rustix::fs::{Gid, Statx, Uid, XattrFlags};
use rustix::io::Errno;

use crate::{FileKind, GuardRef, Stopped, VfsResult};

use super::inherit::NewMode;
use super::set_stat::mode_of;
use super::system::{MODE_BITS, attempt, descriptor_path, guarded, kind, stat_of, vfs_error};

const ACL: &str = "system.posix_acl_access";
/// The buffer size for an ACL. It holds a thousand entries on any file system.
const ACL_MAX: usize = 64 * 1024;

/// Restores the mode bits that the process's umask removed from a new file.
/// Returns the file's metadata from before the change.
pub(super) fn fix_mode(file: &OwnedFd, mode: NewMode, guard: &GuardRef) -> VfsResult<rustix::fs::Statx> {
    let stat = stat_of(guard, file)?;
    if !mode.is_under_acl && u32::from(stat.stx_mode) & MODE_BITS != mode.bits {
        guarded(guard, || rustix::fs::fchmod(file, mode_of(mode.bits)))?;
    }
    Ok(stat)
}

/// The attributes that the client set on the upload. They are not copied from the replaced file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ExplicitAttributes {
    pub mode: bool,
    pub owner: bool,
}

/// Copies owner, ACL and mode, in this order, from `old` (opened with `O_PATH`) to the upload. Owner and ACL are best
/// effort. Returns whether the upload changed.
pub(super) fn copy_attributes(
    old: &OwnedFd,
    new: &OwnedFd,
    chosen: ExplicitAttributes,
    guard: &GuardRef,
) -> VfsResult<bool> {
    let (was, is) = (stat_of(guard, old)?, stat_of(guard, new)?);
    // A symlink's mode is always 0777, which would open the upload to everyone.
    if kind(&was) != FileKind::File {
        return Ok(false);
    }
    let has_owner = !chosen.owner && copy_owner(&was, &is, new, guard)?;
    let own_mode = if chosen.mode { u32::from(is.stx_mode) } else { u32::from(was.stx_mode) } & MODE_BITS;
    let has_acl = copy_acl(old, new, guard)?;
    let has_mode = has_acl || u32::from(is.stx_mode) & MODE_BITS != own_mode;
    if has_mode {
        guarded(guard, || rustix::fs::fchmod(new, mode_of(own_mode)))?;
    }
    Ok(has_owner || has_mode)
}

fn copy_owner(was: &Statx, is: &Statx, new: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
    if (was.stx_uid, was.stx_gid) == (is.stx_uid, is.stx_gid) {
        return Ok(false);
    }
    let (uid, gid) = (Uid::from_raw(was.stx_uid), Gid::from_raw(was.stx_gid));
    match attempt(guard, || rustix::fs::fchown(new, Some(uid), Some(gid)))? {
        Ok(()) => Ok(true),
        Err(Errno::PERM | Errno::INVAL | Errno::OPNOTSUPP) => Ok(false),
        Err(errno) => Err(vfs_error(errno)),
    }
}

/// Copies the ACL, and returns whether one was copied.
fn copy_acl(old: &OwnedFd, new: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
    let Some(acl) = read_acl(old, guard)? else { return Ok(false) };
    match attempt(guard, || rustix::fs::fsetxattr(new, ACL, &acl, XattrFlags::empty()))? {
        Ok(()) => Ok(true),
        Err(errno) => {
            tracing::warn!(error = %errno, "the ACL of a replaced file could not be copied");
            Ok(false)
        }
    }
}

fn read_acl(old: &OwnedFd, guard: &GuardRef) -> Result<Option<Vec<u8>>, Stopped> {
    let path = descriptor_path(old);
    let mut acl = vec![0; ACL_MAX];
    match attempt(guard, || rustix::fs::getxattr(&path, ACL, &mut acl[..]))? {
        Ok(length) => {
            acl.truncate(length);
            Ok(Some(acl))
        }
        // No ACL, or a file system without them.
        Err(_) => Ok(None),
    }
}
