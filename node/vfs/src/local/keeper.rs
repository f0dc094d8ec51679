//! Who knows what a storage holds: this kernel, or another machine. Of another machine's answers the kernel remembers names and
//! attributes for a while: NFS for 3 to 60 s (`nfs(5)`: actimeo, lookupcache), FUSE for as long as its server says.
//!
//! What is counted, credited, charged or decided on is asked anew, here. Only listings, and who an open file is, come from what is
//! remembered.

use std::os::fd::{AsFd, OwnedFd};

use rustix::fs::{AtFlags, Mode, OFlags, ResolveFlags, Statx};
use rustix::io::Errno;
use sha2::{Digest, Sha256};

use crate::backend::{Durability, GuardRef, Stopped, VfsResult};

use super::system::{attempt, fact, guarded, wanted_stat};

/// `statfs` types of file systems whose metadata and page cache are local: ext4, XFS, Btrfs, F2FS, overlayfs.
/// NFS, CIFS, Ceph and FUSE ask somebody else.
const LOCAL: [u64; 5] = [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0x794c_7630];
const TMPFS: u64 = 0x0102_1994;
const NFS: u64 = 0x6969;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keeper {
    /// tmpfs: no read waits for anything.
    Memory,
    /// A disk of this machine.
    Disk,
    Nfs,
    /// SMB, Ceph, FUSE, and what is not known.
    Elsewhere,
}

impl Keeper {
    pub fn of(folder: &OwnedFd) -> Self {
        match rustix::fs::fstatfs(folder).map(|fs| fs.f_type as u64) {
            Ok(TMPFS) => Keeper::Memory,
            Ok(NFS) => Keeper::Nfs,
            Ok(kind) if LOCAL.contains(&kind) => Keeper::Disk,
            _ => Keeper::Elsewhere,
        }
    }

    pub fn is_remote(self) -> bool {
        matches!(self, Keeper::Nfs | Keeper::Elsewhere)
    }

    /// Whether a file is synced before it gets its name, and when it is closed. Another machine may refuse what was written, and says so only
    /// then.
    pub fn is_synced(self, durability: Durability) -> bool {
        durability == Durability::Close || self.is_remote()
    }

    /// Makes the kernel forget what it remembers of a name, or that nothing has it.
    pub fn ask(self, guard: &GuardRef, folder: impl AsFd, name: &[u8]) -> Result<(), Stopped> {
        match self {
            Keeper::Memory | Keeper::Disk => Ok(()),
            Keeper::Nfs => self.refresh(guard, folder),
            // A folder is never linked; but before the kernel says so, it looks whether the new name is really free.
            Keeper::Elsewhere => {
                attempt(guard, || rustix::fs::linkat(&folder, c".", &folder, name, AtFlags::empty())).map(drop)
            }
        }
    }

    /// Before an open folder is read; on NFS what is remembered of names in it ends when the folder is seen to have changed.
    pub fn refresh(self, guard: &GuardRef, folder: impl AsFd) -> Result<(), Stopped> {
        if !self.is_remote() {
            return Ok(());
        }
        // If it fails, what comes next fails too and says why.
        let how = AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC;
        attempt(guard, || rustix::fs::statx(&folder, c"", how, wanted_stat())).map(drop)
    }

    /// `lstat` of a name in a folder, `None` when nothing has that name.
    pub fn look(self, guard: &GuardRef, folder: impl AsFd, name: &[u8]) -> VfsResult<Option<Statx>> {
        self.ask(guard, &folder, name)?;
        let how = AtFlags::SYMLINK_NOFOLLOW | AtFlags::STATX_FORCE_SYNC;
        match attempt(guard, || rustix::fs::statx(&folder, name, how, wanted_stat()))? {
            Ok(stat) => Ok(Some(stat)),
            Err(Errno::NOENT | Errno::STALE) => Ok(None),
            Err(errno) => Err(fact(errno)),
        }
    }

    /// A digest of the handle by which an NFS server knows a file. No later file gets that handle (RFC 8881, 4.2.2). `None` on other
    /// file systems, and where the call is forbidden.
    pub fn handle(self, guard: &GuardRef, folder: impl AsFd, name: &str) -> Result<Option<u64>, Stopped> {
        if self != Keeper::Nfs {
            return Ok(None);
        }
        let ask = || name_to_handle_at::name_to_handle_at(&folder, name.as_ref(), 0).map_err(|_| Errno::NOTSUP);
        let digest = attempt(guard, ask)?.ok().map(|(file, _mount)| Sha256::digest(file.handle));
        Ok(digest.and_then(|digest| digest.first_chunk().copied()).map(u64::from_le_bytes))
    }

    /// Opens a name in a folder: never through a link, never onto another mount.
    pub fn open(
        self,
        guard: &GuardRef,
        folder: impl AsFd,
        name: &[u8],
        flags: OFlags,
        mode: Mode,
    ) -> Result<rustix::io::Result<OwnedFd>, Stopped> {
        self.ask(guard, &folder, name)?;
        let resolve = ResolveFlags::NO_XDEV | ResolveFlags::NO_SYMLINKS | ResolveFlags::BENEATH;
        attempt(guard, || rustix::fs::openat2(&folder, name, flags | OFlags::CLOEXEC, mode, resolve))
    }
}

/// `fstat` of a file whose size or links matter. Local file systems take no notice of the flag.
pub(super) fn measure(guard: &GuardRef, file: impl AsFd) -> VfsResult<Statx> {
    let how = AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC;
    guarded(guard, || rustix::fs::statx(&file, c"", how, wanted_stat()))
}
