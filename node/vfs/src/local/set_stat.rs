//! `setstat` by path and by handle. The order is size, owner, mode, times, because a change of owner clears mode bits.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;

use rustix::fs::{AtFlags, CWD, Gid, Mode, OFlags, Timespec, Timestamps, Uid};

use crate::{FileKind, GuardRef, SetStat, VfsError, VfsResult};

use super::fs_kind::fstat_fresh;
use super::inherit::{has_setgid, would_lose_setgid};
use super::resolve::{Access, FollowedPath, HOPS, check_path};
use super::root::OpenRoot;
use super::system::{MODE_BITS, descriptor_path, guarded, kind, stat_of};

impl OpenRoot {
    pub(super) fn set_link_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        if wanted.size.is_some() {
            return Err(VfsError::Invalid("a size cannot be set without following links"));
        }
        if path.is_empty() {
            return set_folder(&self.folder, wanted, guard);
        }
        let file = self.resolve(path, Access::Names, guard)?.open_path(guard)?;
        match kind(&stat_of(guard, &file)?) {
            FileKind::Other => Err(VfsError::SpecialFile),
            FileKind::Symlink if wanted.mode.is_some() => Err(VfsError::Unsupported("the mode of a symlink")),
            _ => set_by_path(&file, wanted, guard),
        }
    }

    pub(super) fn set_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        check_path(path)?;
        if path.is_empty() {
            return set_folder(&self.folder, wanted, guard);
        }
        match self.follow(path, Access::Names, HOPS, guard) {
            Ok(found) => set_found(&found, wanted, guard),
            Err(VfsError::IsDirectory) => {
                let folder = self.folder(path, Access::Names, guard)?;
                self.authorize_folder(&folder, guard)?;
                // The parent's permissions do not show whether the folder itself is read-only.
                self.authorize(&folder, b"", crate::NameUse::Operate, guard)?;
                set_folder(&folder, wanted, guard)
            }
            Err(error) => Err(error),
        }
    }
}

fn set_found(found: &FollowedPath, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
    let file = found.resolved.open_path(guard)?;
    match kind(&stat_of(guard, &file)?) {
        FileKind::File => {}
        FileKind::Directory if wanted.size.is_some() => return Err(VfsError::IsDirectory),
        FileKind::Directory => {}
        _ => return Err(VfsError::SpecialFile),
    }
    if let Some(size) = wanted.size {
        truncate_found(found, size, guard)?;
    }
    set_by_path(&file, wanted, guard)
}

/// Reopens the file for writing and sets its size. Checks its kind again, because it may have been replaced.
fn truncate_found(found: &FollowedPath, size: u64, guard: &GuardRef) -> VfsResult<()> {
    let file = found.resolved.open(OFlags::WRONLY, Mode::empty(), guard)?;
    match kind(&stat_of(guard, &file)?) {
        FileKind::File => guarded(guard, || rustix::fs::ftruncate(&file, size)),
        _ => Err(VfsError::SpecialFile),
    }
}

fn set_folder(folder: &Arc<OwnedFd>, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
    if wanted.size.is_some() {
        return Err(VfsError::IsDirectory);
    }
    set_by_path(folder, wanted, guard)
}

/// Sets owner, mode and times through `/proc/self/fd`. That works for `O_PATH` descriptors too, and always names the
/// same inode.
fn set_by_path(file: impl AsFd, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
    let path = descriptor_path(&file);
    if let Some((uid, gid)) = wanted.owner {
        let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
        guarded(guard, || rustix::fs::chownat(CWD, &path, Some(uid), Some(gid), AtFlags::empty()))?;
    }
    if let Some(mode) = wanted.mode {
        set_mode(&file, mode_of(mode), guard)?;
    }
    if let Some(times) = wanted.times {
        guarded(guard, || rustix::fs::utimensat(CWD, &path, &timestamps(times), AtFlags::empty()))?;
    }
    Ok(())
}

/// Sets the permission bits. A folder keeps its setgid bit where the kernel allows that, because no client can set it.
fn set_mode(file: impl AsFd, mut mode: Mode, guard: &GuardRef) -> VfsResult<()> {
    let found = stat_of(guard, &file)?;
    if kind(&found) == FileKind::Directory && has_setgid(&found) {
        if mode_of(fstat_fresh(guard, &file)?.stx_mode.into()) == mode {
            return Ok(());
        }
        mode |= Mode::SGID;
    }
    guarded(guard, || rustix::fs::chmodat(CWD, descriptor_path(&file), mode, AtFlags::empty()))
}

/// Restores the mode bits that the process's umask removed from a new folder. Preserves an inherited setgid bit.
pub(super) fn widen_folder(folder: &OwnedFd, mode: Mode, guard: &GuardRef) -> VfsResult<()> {
    let found = stat_of(guard, folder)?;
    let has = Mode::from_raw_mode(found.stx_mode.into());
    if kind(&found) != FileKind::Directory || has.contains(mode) || would_lose_setgid(&found) {
        return Ok(());
    }
    guarded(guard, || rustix::fs::chmodat(CWD, descriptor_path(folder), has | mode, AtFlags::empty()))
}

/// Sets the attributes of an open file.
pub(super) fn set_file(file: &OwnedFd, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
    if let Some(size) = wanted.size {
        guarded(guard, || rustix::fs::ftruncate(file, size))?;
    }
    if let Some((uid, gid)) = wanted.owner {
        guarded(guard, || rustix::fs::fchown(file, Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid))))?;
    }
    if let Some(mode) = wanted.mode {
        guarded(guard, || rustix::fs::fchmod(file, mode_of(mode)))?;
    }
    if let Some(times) = wanted.times {
        guarded(guard, || rustix::fs::futimens(file, &timestamps(times)))?;
    }
    Ok(())
}

pub(super) fn mode_of(mode: u32) -> Mode {
    Mode::from_raw_mode(mode & MODE_BITS)
}

fn timestamps((atime, mtime): (i64, i64)) -> Timestamps {
    let at = |seconds| Timespec { tv_sec: seconds, tv_nsec: 0 };
    Timestamps { last_access: at(atime), last_modification: at(mtime) }
}
