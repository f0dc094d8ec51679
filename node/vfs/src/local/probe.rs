//! Probes a storage's file system features once, by trying them in `.flotilla`.

use std::os::fd::{AsFd, BorrowedFd};

use rustix::fs::{AtFlags, Mode, OFlags, RenameFlags, ResolveFlags, StatxFlags};
use rustix::io::Errno;

use crate::{Capability, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::system::vfs_error;

const A: &str = "a";
const B: &str = "b";
const C: &str = "c";
const LINK: &str = "link";
const SYMLINK: &str = "symlink";

/// Fails if the kernel lacks `openat2` or a container's filter forbids it. Nothing else confines clients to their root
/// folders.
pub(super) fn require_openat2(folder: impl AsFd) -> VfsResult<()> {
    match rustix::fs::openat2(folder, c".", OFlags::PATH | OFlags::CLOEXEC, Mode::empty(), ResolveFlags::IN_ROOT) {
        Ok(_) => Ok(()),
        Err(Errno::NOSYS | Errno::PERM) => Err(VfsError::StorageRefused(
            "openat2 is missing (Linux 5.6 or newer is needed, and no filter that forbids it)".into(),
        )),
        Err(errno) => Err(vfs_error(errno)),
    }
}

pub(super) struct Features {
    pub capability: Capability,
    /// Whether hard links can be created at all.
    pub can_link: bool,
    pub replaces_open_files: bool,
}

/// Tests each feature with temporary files in `internal_dir`.
///
/// The files are empty, so that a full disk can still be opened and cleaned up.
pub(super) fn probe(fs_kind: FsKind, internal_dir: impl AsFd) -> VfsResult<Features> {
    let names = Names(format!("probe-{:016x}", rand::random::<u64>()));
    let tried = try_all(fs_kind, internal_dir.as_fd(), &names);
    names.remove(internal_dir.as_fd());
    tried
}

/// The random prefix of one probe's file names.
struct Names(String);

impl Names {
    fn of(&self, what: &str) -> String {
        format!("{}-{what}", self.0)
    }

    /// Removes the probe's files. A failure is only logged, because they are empty and harmless.
    fn remove(&self, internal_dir: BorrowedFd<'_>) {
        for what in [A, B, C, LINK, SYMLINK] {
            match rustix::fs::unlinkat(internal_dir, self.of(what), AtFlags::empty()) {
                Ok(()) | Err(Errno::NOENT) => {}
                Err(errno) => tracing::warn!(file = self.of(what), error = %errno, "a file of the probe stays behind"),
            }
        }
    }
}

fn try_all(fs_kind: FsKind, internal_dir: BorrowedFd<'_>, names: &Names) -> VfsResult<Features> {
    let (a, b) = (names.of(A), names.of(B));
    make_file(internal_dir, &a)?;
    make_file(internal_dir, &b)?;
    let no_replace = can_refuse_to_replace(internal_dir, names);
    let exchange = rustix::fs::renameat_with(internal_dir, &a, internal_dir, &b, RenameFlags::EXCHANGE).is_ok();
    let can_link = rustix::fs::linkat(internal_dir, &a, internal_dir, names.of(LINK), AtFlags::empty()).is_ok();
    let symlinks = rustix::fs::symlinkat("target", internal_dir, names.of(SYMLINK)).is_ok();
    let stat = rustix::fs::statx(internal_dir, &a, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::BTIME).map_err(vfs_error)?;
    let capability = Capability {
        exchange,
        no_replace,
        hard_links: can_link && are_links_seen(internal_dir, names),
        birth_time: stat.stx_mask & StatxFlags::BTIME.bits() != 0,
        case_folding: rustix::fs::statat(internal_dir, a.to_ascii_uppercase(), AtFlags::SYMLINK_NOFOLLOW).is_ok(),
        symlinks,
    };
    let replaces_open_files = match fs_kind {
        FsKind::Memory | FsKind::Disk | FsKind::Nfs { .. } => true,
        // A probe cannot show what another machine's open file does.
        FsKind::Smb => false,
        FsKind::OtherRemote => can_replace_open_file(internal_dir, names)?,
    };
    Ok(Features { capability, can_link, replaces_open_files })
}

fn can_replace_open_file(internal_dir: BorrowedFd<'_>, names: &Names) -> VfsResult<bool> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    let _open = rustix::fs::openat(internal_dir, names.of(B), flags, Mode::empty()).map_err(vfs_error)?;
    Ok(rustix::fs::renameat(internal_dir, names.of(A), internal_dir, names.of(B)).is_ok())
}

/// Returns whether `stat` shows two hard links as one inode. sshfs shows them as separate files, so removing one link
/// would free the quota of a file that still exists.
fn are_links_seen(internal_dir: BorrowedFd<'_>, names: &Names) -> bool {
    let stat = |what| rustix::fs::statat(internal_dir, names.of(what), AtFlags::SYMLINK_NOFOLLOW);
    matches!((stat(A), stat(LINK)), (Ok(a), Ok(link)) if a.st_ino == link.st_ino && link.st_nlink == 2)
}

/// Returns whether a rename with `RENAME_NOREPLACE` fails if the target exists, and succeeds otherwise. Some file
/// systems accept the flag and replace the target anyway.
fn can_refuse_to_replace(internal_dir: BorrowedFd<'_>, names: &Names) -> bool {
    let (a, b, c) = (names.of(A), names.of(B), names.of(C));
    let refused = rustix::fs::renameat_with(internal_dir, &a, internal_dir, &b, RenameFlags::NOREPLACE);
    if refused != Err(Errno::EXIST) {
        return false;
    }
    let there = rustix::fs::renameat_with(internal_dir, &a, internal_dir, &c, RenameFlags::NOREPLACE);
    there.is_ok() && rustix::fs::renameat(internal_dir, &c, internal_dir, &a).is_ok()
}

fn make_file(internal_dir: BorrowedFd<'_>, name: &str) -> VfsResult<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(internal_dir, name, flags, Mode::RUSR | Mode::WUSR).map(drop).map_err(vfs_error)
}
