//! Helpers for system calls: guard checks, retries, error conversion and `statx` results.

use std::sync::Arc;

use rustix::fd::{AsFd, AsRawFd};
use rustix::fs::{AtFlags, Statx, StatxFlags};
use rustix::io::Errno;

use crate::{FileKind, FileStat, Guard, GuardRef, InodeName, Stopped, VfsError, VfsResult};

/// The mode bits that a client may set. They exclude setuid, setgid and sticky.
pub(super) const MODE_BITS: u32 = 0o777;
/// The default umask for new files and folders.
pub(super) const UMASK: u32 = 0o022;
/// The number of retries for a system call that fails because of a concurrent rename. The kernel reports that race as
/// EAGAIN. It reports EXDEV instead if the file was moved out of the root folder, as when another session removes the
/// file.
const RACE_RETRIES: usize = 16;

/// Runs a system call and returns its raw result. Checks the guard before each attempt, and retries interrupts and
/// races.
pub(super) fn attempt<T>(
    guard: &GuardRef,
    mut call: impl FnMut() -> rustix::io::Result<T>,
) -> Result<rustix::io::Result<T>, Stopped> {
    let mut tries = 0;
    loop {
        guard.check()?;
        match call() {
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN | Errno::XDEV) if tries < RACE_RETRIES => tries += 1,
            other => return Ok(other),
        }
    }
}

/// Like [`attempt`], but converts the error number to a [`VfsError`].
pub(super) fn guarded<T>(guard: &GuardRef, call: impl FnMut() -> rustix::io::Result<T>) -> VfsResult<T> {
    attempt(guard, call)?.map_err(vfs_error)
}

/// Returns a guard that checks only the node's lease, so that a half-done change is completed or undone even if its
/// session is terminated. If the lease ends too, `Storage::fence` cleans up.
pub(super) fn lease_only(guard: &GuardRef) -> GuardRef {
    struct ByLease(GuardRef);
    impl Guard for ByLease {
        fn check(&self) -> Result<(), Stopped> {
            self.0.check_lease()
        }
    }
    Arc::new(ByLease(Arc::clone(guard)))
}

/// Converts an error number to a [`VfsError`].
pub(super) fn vfs_error(errno: Errno) -> VfsError {
    match errno {
        // NFS returns ESTALE for a folder that was removed while it was open.
        Errno::NOENT | Errno::STALE => VfsError::NotFound,
        Errno::EXIST => VfsError::Exists,
        Errno::ACCESS | Errno::PERM => VfsError::Denied,
        Errno::ISDIR => VfsError::IsDirectory,
        Errno::NOTDIR => VfsError::NotDirectory,
        Errno::NOTEMPTY => VfsError::NotEmpty,
        Errno::NXIO => VfsError::SpecialFile,
        Errno::NAMETOOLONG => VfsError::NameTooLong,
        Errno::LOOP => VfsError::LinkLoop,
        Errno::XDEV => VfsError::CrossDevice,
        Errno::NOSPC | Errno::DQUOT => VfsError::NoSpace,
        Errno::INVAL => VfsError::Invalid("the storage does not accept this name or value"),
        Errno::OPNOTSUPP | Errno::NOSYS => VfsError::Unsupported("the file system lacks this operation"),
        other => VfsError::Io(other.into()),
    }
}

/// Runs work on tokio's blocking pool, without counting toward any storage's thread limit. The work continues if the
/// future is dropped.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down and dropped the job before it started, so the result is no longer needed.
        Err(_) => std::future::pending().await,
    }
}

pub(super) fn statx_mask() -> StatxFlags {
    StatxFlags::BASIC_STATS | StatxFlags::BTIME | StatxFlags::MNT_ID
}

/// Runs `lstat` on a name in a folder. Returns `None` if the name does not exist.
///
/// On a network share the result may be a minute old. Use `FsKind::lstat` if the result affects the quota or an
/// operation's outcome.
pub(super) fn lstat_cached(guard: &GuardRef, folder: impl AsFd, name: &[u8]) -> VfsResult<Option<Statx>> {
    match attempt(guard, || rustix::fs::statx(&folder, name, AtFlags::SYMLINK_NOFOLLOW, statx_mask()))? {
        Ok(stat) => Ok(Some(stat)),
        Err(Errno::NOENT | Errno::STALE) => Ok(None),
        Err(errno) => Err(vfs_error(errno)),
    }
}

/// Returns an open file's metadata, including its birth time. The identity, type and mode are reliable. Size and link
/// count may be stale on a network share, so use `fstat_fresh` for those.
pub(super) fn stat_of(guard: &GuardRef, file: impl AsFd) -> VfsResult<Statx> {
    guarded(guard, || rustix::fs::statx(&file, c"", AtFlags::EMPTY_PATH, statx_mask()))
}

/// Returns a descriptor's `/proc` path, for calls that do not accept `O_PATH` descriptors.
pub(super) fn descriptor_path(file: impl AsFd) -> String {
    format!("/proc/self/fd/{}", file.as_fd().as_raw_fd())
}

/// A file's device and inode. It is valid only on this node, and must not be compared across nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Identity {
    device: (u32, u32),
    pub inode: InodeName,
}

pub(super) fn identity(stat: &Statx) -> Identity {
    Identity { device: (stat.stx_dev_major, stat.stx_dev_minor), inode: inode_name(stat) }
}

pub(super) fn inode_name(stat: &Statx) -> InodeName {
    let has_birth = stat.stx_mask & StatxFlags::BTIME.bits() != 0;
    let birth_ns = if has_birth {
        stat.stx_btime.tv_sec.wrapping_mul(1_000_000_000).wrapping_add(i64::from(stat.stx_btime.tv_nsec))
    } else {
        0
    };
    InodeName { inode: stat.stx_ino, birth_ns }
}

pub(super) fn kind(stat: &Statx) -> FileKind {
    match rustix::fs::FileType::from_raw_mode(u32::from(stat.stx_mode)) {
        rustix::fs::FileType::RegularFile => FileKind::File,
        rustix::fs::FileType::Directory => FileKind::Directory,
        rustix::fs::FileType::Symlink => FileKind::Symlink,
        _ => FileKind::Other,
    }
}

pub(super) fn file_stat(stat: &Statx) -> FileStat {
    FileStat {
        kind: kind(stat),
        size: stat.stx_size,
        mode: u32::from(stat.stx_mode),
        uid: stat.stx_uid,
        gid: stat.stx_gid,
        atime: (stat.stx_atime.tv_sec, stat.stx_atime.tv_nsec),
        mtime: (stat.stx_mtime.tv_sec, stat.stx_mtime.tv_nsec),
        ctime: (stat.stx_ctime.tv_sec, stat.stx_ctime.tv_nsec),
        links: u64::from(stat.stx_nlink),
        inode: inode_name(stat),
    }
}
