//! Finds out what a folder gives to the files that are created in it: its group, or an ACL (protocol rule 8.2).

use std::os::fd::OwnedFd;

use rustix::fs::{Mode, Statx};
use rustix::io::Errno;

use crate::{GuardRef, VfsResult};

use super::Shared;
use super::fs_kind::FsKind;
use super::system::{MODE_BITS, UMASK, attempt, descriptor_path, vfs_error};

pub(super) const DEFAULT_ACL: &str = "system.posix_acl_default";
pub(super) const NFS4_ACL: &str = "system.nfs4_acl";
/// The buffers that are tried for an ACL. The kernel zeroes each, and the last is its bound on an extended attribute.
const ACL_BYTES: [usize; 2] = [1024, 64 * 1024];
/// `ACE4_FILE_INHERIT_ACE` and `ACE4_DIRECTORY_INHERIT_ACE` (RFC 8881, 6.2.1.4).
const INHERIT_FLAGS: u32 = 0x1 | 0x2;

/// The mode with which a file or folder is created.
#[derive(Clone, Copy)]
pub(super) struct NewMode {
    pub bits: u32,
    /// Whether the folder's default ACL narrows these bits. Nothing may widen them again.
    pub is_under_acl: bool,
}

impl Shared {
    /// Returns the mode for a new entry of `folder`, without the setuid, setgid and sticky bits.
    ///
    /// A default ACL takes the place of the default umask, as in `acl(5)`. A configured umask always applies.
    ///
    /// On NFS 4.0 and 4.1, the process's umask still narrows a default ACL. The systemd unit sets that umask to 0027.
    pub(super) fn new_mode(&self, folder: &OwnedFd, wanted: u32, guard: &GuardRef) -> VfsResult<NewMode> {
        let is_under_acl = has_default_acl(self.fs_kind, folder, guard)?;
        let umask = self.umask.unwrap_or(if is_under_acl { 0 } else { UMASK });
        Ok(NewMode { bits: wanted & MODE_BITS & !umask, is_under_acl })
    }
}

/// Returns whether a folder may give new files another group than this process's. A file server may do so without the
/// setgid bit, and an SMB mount shows neither groups nor ACLs.
///
/// A file that a hook adds to an upload is made elsewhere, so it inherits nothing from the folder.
pub(super) fn may_give_group(fs_kind: FsKind, folder: &Statx) -> bool {
    let is_foreign = folder.stx_gid != rustix::process::getegid().as_raw();
    has_setgid(folder) || fs_kind == FsKind::Smb || (fs_kind.is_remote() && is_foreign)
}

/// Returns whether `chmod` would clear the folder's setgid bit, because this process is no member of its group.
pub(super) fn would_lose_setgid(folder: &Statx) -> bool {
    let mut groups = rustix::process::getgroups().unwrap_or_default();
    groups.push(rustix::process::getegid());

    let is_member = groups.iter().any(|group| group.as_raw() == folder.stx_gid);
    has_setgid(folder) && !is_member && !rustix::process::geteuid().is_root()
}

pub(super) fn has_setgid(folder: &Statx) -> bool {
    Mode::from_raw_mode(folder.stx_mode.into()).contains(Mode::SGID)
}

pub(super) fn has_default_acl(fs_kind: FsKind, folder: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
    if fs_kind.is_nfs()
        && let Some(acl) = read_acl(folder, NFS4_ACL, guard)?
    {
        // An ACL that cannot be read may restrict.
        return Ok(has_inherited_entry(&acl).unwrap_or(true));
    }

    Ok(read_acl(folder, DEFAULT_ACL, guard)?.is_some())
}

/// Returns the ACL in the extended attribute `name`, if the file has one.
pub(super) fn read_acl(file: &OwnedFd, name: &str, guard: &GuardRef) -> VfsResult<Option<Vec<u8>>> {
    for size in ACL_BYTES {
        let mut acl = vec![0; size];
        let read = || match rustix::fs::fgetxattr(file, name, &mut acl[..]) {
            // The file is open with `O_PATH`.
            Err(Errno::BADF) => rustix::fs::getxattr(descriptor_path(file), name, &mut acl[..]),
            other => other,
        };

        match attempt(guard, read)? {
            Ok(length) => return Ok(Some(acl[..length].to_vec())),
            Err(Errno::RANGE) => {}
            Err(Errno::NODATA | Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::ACCESS | Errno::PERM) => {
                return Ok(None);
            }
            Err(errno) => return Err(vfs_error(errno)),
        }
    }
    Err(vfs_error(Errno::RANGE))
}

/// Reads an NFS 4 ACL in XDR: a count, and for each entry its type, flags, rights and padded name.
fn has_inherited_entry(mut acl: &[u8]) -> Option<bool> {
    for _ in 0..next_number(&mut acl)? {
        let _kind = next_number(&mut acl)?;
        if next_number(&mut acl)? & INHERIT_FLAGS != 0 {
            return Some(true);
        }

        let _rights = next_number(&mut acl)?;
        let name_length = next_number(&mut acl)?.checked_next_multiple_of(4)?;
        acl = acl.get(name_length as usize..)?;
    }
    Some(false)
}

fn next_number(bytes: &mut &[u8]) -> Option<u32> {
    let (number, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u32::from_be_bytes(*number))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    proptest! {
        #[test]
        fn an_inherited_entry_is_found_and_a_cut_acl_is_not_taken_for_one_without(
            entries in vec((select(vec![0, 0, 0x40, 0x4b]), "[A-Z@]{0,9}"), 0..5),
        ) {
            let mut acl = (entries.len() as u32).to_be_bytes().to_vec();
            for (flags, name) in &entries {
                acl.extend([0, *flags, 0x0012_00a9, name.len() as u32].map(u32::to_be_bytes).concat());
                acl.extend(name.bytes());
                acl.resize(acl.len().next_multiple_of(4), 0);
            }

            prop_assert_eq!(has_inherited_entry(&acl), Some(entries.iter().any(|(flags, _)| *flags == 0x4b)));
            for length in 0..acl.len() {
                prop_assert_ne!(has_inherited_entry(&acl[..length]), Some(false));
            }
        }
    }
}
