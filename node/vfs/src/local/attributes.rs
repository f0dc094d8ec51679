//! Sets the mode of new files, and copies mode, owner and ACL from the file that an upload replaces.

use std::os::fd::OwnedFd;

use rustix::fs::{Gid, Statx, Uid, XattrFlags};
use rustix::io::Errno;

use crate::{FileKind, GuardRef, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::inherit::{NFS4_ACL, NewMode, read_acl};
use super::set_stat::mode_of;
use super::system::{MODE_BITS, attempt, guarded, kind, stat_of, vfs_error};

pub(super) const ACL: &str = "system.posix_acl_access";
/// Linux's SMB client reads the security descriptor under this name, and writes its DACL.
const SMB_ACL: &str = "system.cifs_acl";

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
/// The upload's group, or an ACL from its folder, may be impossible to replace. It then gets only the rights that
/// everybody had.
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
    let has_wrong_group = owner == Copied::Refused && is.stx_gid != was.stx_gid;

    let mut posix_acl = read_acl(old, ACL, guard)?;
    if has_wrong_group && let Some(acl) = &mut posix_acl {
        narrow_owning_group(acl, (was.stx_mode & 0o007) as u8);
    }
    let mut acl = set_acl(new, ACL, posix_acl.as_deref(), guard)?;
    if fs_kind.is_nfs() && acl == Copied::Same {
        acl = set_acl(new, NFS4_ACL, read_acl(old, NFS4_ACL, guard)?.as_deref(), guard)?;
    }

    // Under a POSIX ACL, the mode's group bits are the mask of all named entries.
    let mut mode = u32::from(if chosen.mode { is.stx_mode } else { was.stx_mode }) & MODE_BITS;
    if acl == Copied::Refused || (has_wrong_group && posix_acl.is_none()) {
        let of_others = mode & 0o007;
        mode &= 0o707 | (of_others << 3);
    }

    let has_mode = acl == Copied::Changed || u32::from(is.stx_mode) & MODE_BITS != mode;
    if has_mode {
        guarded(guard, || rustix::fs::fchmod(new, mode_of(mode)))?;
    }

    let has_smb_acl = fs_kind == FsKind::Smb && copy_smb_acl(old, new, guard)?;
    Ok(owner == Copied::Changed || has_mode || has_smb_acl)
}

/// Returns whether the upload changed. Fails if it cannot get the ACL, because its folder's may admit more people.
fn copy_smb_acl(old: &OwnedFd, new: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
    let Some(acl) = read_acl(old, SMB_ACL, guard)? else { return Ok(false) };

    match set_acl(new, SMB_ACL, Some(&acl), guard)? {
        Copied::Refused => Err(VfsError::Invalid("the service may not give the upload the ACL of the old file")),
        copied => Ok(copied == Copied::Changed),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Copied {
    Same,
    Changed,
    Refused,
}

pub(super) fn copy_owner(was: &Statx, is: &Statx, new: &OwnedFd, guard: &GuardRef) -> VfsResult<Copied> {
    if (was.stx_uid, was.stx_gid) == (is.stx_uid, is.stx_gid) {
        return Ok(Copied::Same);
    }
    let (uid, gid) = (Uid::from_raw(was.stx_uid), Gid::from_raw(was.stx_gid));
    let mut changed = attempt(guard, || rustix::fs::fchown(new, Some(uid), Some(gid)))?;
    if changed == Err(Errno::PERM) && was.stx_gid != is.stx_gid {
        // A member of the group may set the group alone.
        changed = attempt(guard, || rustix::fs::fchown(new, None, Some(gid)))?;
    }

    match changed {
        Ok(()) => Ok(Copied::Changed),
        Err(Errno::PERM | Errno::INVAL | Errno::OPNOTSUPP) => Ok(Copied::Refused),
        Err(errno) => Err(vfs_error(errno)),
    }
}

/// Leaves the owning group at most `rights`. After a version number, each entry has a tag, rights and an id
/// (`linux/posix_acl_xattr.h`).
fn narrow_owning_group(acl: &mut [u8], rights: u8) {
    const GROUP_OBJ: u8 = 4;

    for entry in acl.get_mut(4..).unwrap_or_default().as_chunks_mut::<8>().0 {
        if let [GROUP_OBJ, 0, own, ..] = entry {
            *own &= rights;
        }
    }
}

/// Gives the upload this ACL, or none.
pub(super) fn set_acl(new: &OwnedFd, name: &str, wanted: Option<&[u8]>, guard: &GuardRef) -> VfsResult<Copied> {
    if wanted == read_acl(new, name, guard)?.as_deref() {
        return Ok(Copied::Same);
    }

    let copy = || match wanted {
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
