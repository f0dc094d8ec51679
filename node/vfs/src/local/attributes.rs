//! Sets the mode of new files, and copies mode, owner and ACL from the file that an upload replaces.

use std::os::fd::OwnedFd;

use rustix::fs::{Gid, Statx, Uid, XattrFlags};
use rustix::io::Errno;

use crate::{FileKind, GuardRef, VfsResult};

use super::fs_kind::FsKind;
use super::inherit::{NFS4_ACL, NewMode, read_acl};
use super::set_stat::mode_of;
use super::system::{MODE_BITS, attempt, guarded, kind, stat_of, vfs_error};

const ACL: &str = "system.posix_acl_access";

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

/// Copies owner, ACL and mode, in this order, from `old` (opened with `O_PATH`) to the upload. Returns whether the
/// upload changed.
///
/// A group or an ACL from the folder may be impossible to replace. It then gets only the rights that everybody had.
pub(super) fn copy_attributes(
    fs_kind: FsKind,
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

    let owner = if chosen.owner { Copied::Same } else { copy_owner(&was, &is, new, guard)? };
    let mut acl = copy_acl(ACL, old, new, guard)?;
    if fs_kind == FsKind::Nfs && acl == Copied::Same {
        acl = copy_acl(NFS4_ACL, old, new, guard)?;
    }

    let mut mode = u32::from(if chosen.mode { is.stx_mode } else { was.stx_mode }) & MODE_BITS;
    let is_foreign_group = is.stx_gid != was.stx_gid && is.stx_gid != rustix::process::getegid().as_raw();
    if acl == Copied::Refused || (owner == Copied::Refused && is_foreign_group) {
        let of_others = mode & 0o007;
        mode &= 0o707 | (of_others << 3);
    }

    let has_mode = acl == Copied::Changed || u32::from(is.stx_mode) & MODE_BITS != mode;
    if has_mode {
        guarded(guard, || rustix::fs::fchmod(new, mode_of(mode)))?;
    }
    Ok(owner == Copied::Changed || has_mode)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Copied {
    Same,
    Changed,
    Refused,
}

fn copy_owner(was: &Statx, is: &Statx, new: &OwnedFd, guard: &GuardRef) -> VfsResult<Copied> {
    if (was.stx_uid, was.stx_gid) == (is.stx_uid, is.stx_gid) {
        return Ok(Copied::Same);
    }
    let (uid, gid) = (Uid::from_raw(was.stx_uid), Gid::from_raw(was.stx_gid));
    match attempt(guard, || rustix::fs::fchown(new, Some(uid), Some(gid)))? {
        Ok(()) => Ok(Copied::Changed),
        Err(Errno::PERM | Errno::INVAL | Errno::OPNOTSUPP) => Ok(Copied::Refused),
        Err(errno) => Err(vfs_error(errno)),
    }
}

/// Gives the upload the old file's ACL of one kind, or none if that file has none.
fn copy_acl(name: &str, old: &OwnedFd, new: &OwnedFd, guard: &GuardRef) -> VfsResult<Copied> {
    let wanted = read_acl(old, name, guard)?;
    if wanted == read_acl(new, name, guard)? {
        return Ok(Copied::Same);
    }

    let copy = || match &wanted {
        Some(acl) => rustix::fs::fsetxattr(new, name, acl, XattrFlags::empty()),
        None => rustix::fs::fremovexattr(new, name),
    };
    match attempt(guard, copy)? {
        Ok(()) => Ok(Copied::Changed),
        Err(errno) => {
            tracing::warn!(error = %errno, "the ACL of a replaced file could not be copied");
            Ok(Copied::Refused)
        }
    }
}
