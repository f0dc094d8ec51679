//! Detects the kind of file system, and bypasses the kernel's metadata cache on remote ones.
//!
//! The kernel caches remote names and attributes for 3 to 60 s on NFS (`actimeo` and `lookupcache` in `nfs(5)`), and
//! for as long as the server allows on FUSE. Lookups that affect the quota or an operation's outcome go through this
//! module to get fresh data. Only listings and the identity of open files use the cache.
//!
//! NFS 4 with `lookupcache=none` needs no help. Each lookup asks the server, and the reply renews the file's attributes.
//! The kernel leaves the request out only under a delegation, which the server recalls before another machine's change
//! (`nfs_do_lookup_revalidate` in Linux's `fs/nfs/dir.c`). On NFS 3 a lookup leaves an outdated ACL in the cache.

use std::os::fd::{AsFd, OwnedFd};

use rustix::fs::{AtFlags, Mode, OFlags, ResolveFlags, Statx};
use rustix::io::Errno;

use crate::{Durability, GuardRef, Stopped, VfsResult};

use super::mount_options::is_uncached_nfs4;
use super::system::{attempt, guarded, lstat_cached, statx_mask, vfs_error};

/// The `statfs` types of file systems whose metadata and page cache are local: ext4, XFS, Btrfs, F2FS and overlayfs.
const LOCAL: [u64; 5] = [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0x794c_7630];
const TMPFS: u64 = 0x0102_1994;
const NFS: u64 = 0x6969;
/// `CIFS_SUPER_MAGIC` and `SMB2_SUPER_MAGIC`.
const SMB: [u64; 2] = [0xff53_4d42, 0xfe53_4d42];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FsKind {
    /// tmpfs, where reads never block.
    Memory,
    /// A local disk.
    Disk,
    Nfs {
        /// Whether the mount is known to be NFS 4 with `lookupcache=none`. A remount can change neither.
        has_fresh_lookups: bool,
    },
    Smb,
    /// Ceph, FUSE or an unknown file system.
    OtherRemote,
}

impl FsKind {
    /// `mount` is the folder's mount id from `statx`.
    pub fn of(folder: &OwnedFd, mount: u64) -> Self {
        match rustix::fs::fstatfs(folder).map(|fs| fs.f_type as u64) {
            Ok(TMPFS) => FsKind::Memory,
            Ok(NFS) => FsKind::Nfs { has_fresh_lookups: is_uncached_nfs4(mount) },
            Ok(kind) if LOCAL.contains(&kind) => FsKind::Disk,
            Ok(kind) if SMB.contains(&kind) => FsKind::Smb,
            _ => FsKind::OtherRemote,
        }
    }

    pub fn is_remote(self) -> bool {
        matches!(self, FsKind::Nfs { .. } | FsKind::Smb | FsKind::OtherRemote)
    }

    pub fn is_nfs(self) -> bool {
        matches!(self, FsKind::Nfs { .. })
    }

    /// Returns whether a plain lookup finds the file that has the name now, and its current attributes.
    pub fn has_fresh_lookups(self) -> bool {
        matches!(self, FsKind::Memory | FsKind::Disk | FsKind::Nfs { has_fresh_lookups: true })
    }

    /// Returns whether a file must be synced before it is published and when it is closed. A remote server reports
    /// failed writes only at a sync. On tmpfs a sync does nothing.
    pub fn needs_sync(self, durability: Durability) -> bool {
        self.is_remote() || (self == FsKind::Disk && durability == Durability::Close)
    }

    /// Makes the kernel revalidate its cache entry for a name, including a negative entry.
    pub fn revalidate(self, guard: &GuardRef, folder: impl AsFd, name: &[u8]) -> Result<(), Stopped> {
        match self {
            FsKind::Memory | FsKind::Disk | FsKind::Nfs { has_fresh_lookups: true } => Ok(()),
            FsKind::Nfs { has_fresh_lookups: false } => self.refresh(guard, folder),
            // Linking a folder always fails, but the kernel first checks with the server whether the new name is free.
            FsKind::Smb | FsKind::OtherRemote => {
                attempt(guard, || rustix::fs::linkat(&folder, c".", &folder, name, AtFlags::empty())).map(drop)
            }
        }
    }

    /// Revalidates an open folder before it is read. NFS drops a folder's cached names once it sees that the folder has
    /// changed.
    pub fn refresh(self, guard: &GuardRef, folder: impl AsFd) -> Result<(), Stopped> {
        if !self.is_remote() {
            return Ok(());
        }
        // Ignore a failure. The next call will fail too and report it.
        let how = AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC;
        attempt(guard, || rustix::fs::statx(&folder, c"", how, statx_mask())).map(drop)
    }

    /// Runs an uncached `lstat` on a name in a folder. Returns `None` if the name does not exist.
    pub fn lstat(self, guard: &GuardRef, folder: impl AsFd, name: &[u8]) -> VfsResult<Option<Statx>> {
        if self.has_fresh_lookups() {
            return lstat_cached(guard, folder, name);
        }

        self.revalidate(guard, &folder, name)?;
        let how = AtFlags::SYMLINK_NOFOLLOW | AtFlags::STATX_FORCE_SYNC;
        match attempt(guard, || rustix::fs::statx(&folder, name, how, statx_mask()))? {
            Ok(stat) => Ok(Some(stat)),
            Err(Errno::NOENT | Errno::STALE) => Ok(None),
            Err(errno) => Err(vfs_error(errno)),
        }
    }

    /// Opens a name in a folder, without following symlinks or crossing mounts.
    pub fn open(
        self,
        guard: &GuardRef,
        folder: impl AsFd,
        name: &[u8],
        flags: OFlags,
        mode: Mode,
    ) -> Result<rustix::io::Result<OwnedFd>, Stopped> {
        self.revalidate(guard, &folder, name)?;
        let resolve = ResolveFlags::NO_XDEV | ResolveFlags::NO_SYMLINKS | ResolveFlags::BENEATH;
        attempt(guard, || rustix::fs::openat2(&folder, name, flags | OFlags::CLOEXEC, mode, resolve))
    }
}

/// Runs an uncached `fstat`, for a current size and link count. Local file systems ignore the flag that forces this.
pub(super) fn fstat_fresh(guard: &GuardRef, file: impl AsFd) -> VfsResult<Statx> {
    let how = AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC;
    guarded(guard, || rustix::fs::statx(&file, c"", how, statx_mask()))
}
