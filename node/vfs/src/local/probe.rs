//! Finds out once per storage what its file system can do, by trying it in our own folder.

use std::os::fd::{AsFd, BorrowedFd};

use rustix::fs::{AtFlags, Mode, OFlags, RenameFlags, ResolveFlags, StatxFlags};
use rustix::io::Errno;

use crate::backend::{Capability, VfsError, VfsResult};

use super::system::fact;

const A: &str = "a";
const B: &str = "b";
const C: &str = "c";
const LINK: &str = "link";
const SYMLINK: &str = "symlink";

/// Refuses a kernel (or a container's filter) without `openat2`: nothing else confines clients.
pub(super) fn require_openat2(folder: impl AsFd) -> VfsResult<()> {
    match rustix::fs::openat2(folder, c".", OFlags::PATH | OFlags::CLOEXEC, Mode::empty(), ResolveFlags::IN_ROOT) {
        Ok(_) => Ok(()),
        Err(Errno::NOSYS | Errno::PERM) => Err(VfsError::StorageRefused(
            "openat2 is missing (Linux 5.6 or newer is needed, and no filter that forbids it)".into(),
        )),
        Err(errno) => Err(fact(errno)),
    }
}

/// Tries every capability with a few empty files in `ours`, and removes them again. They need no room: a full disk has its capabilities, and
/// whoever removes files from it must be able to. Also says whether links can be made at all.
pub(super) fn probe(ours: impl AsFd) -> VfsResult<(Capability, bool)> {
    let names = Names(format!("probe-{:016x}", rand::random::<u64>()));
    let tried = try_all(ours.as_fd(), &names);
    names.remove(ours.as_fd());
    tried
}

/// Names that nobody else uses.
struct Names(String);

impl Names {
    fn of(&self, what: &str) -> String {
        format!("{}-{what}", self.0)
    }

    /// What stays behind is empty and harmless; it is not worth refusing a storage for.
    fn remove(&self, ours: BorrowedFd<'_>) {
        for what in [A, B, C, LINK, SYMLINK] {
            match rustix::fs::unlinkat(ours, self.of(what), AtFlags::empty()) {
                Ok(()) | Err(Errno::NOENT) => {}
                Err(errno) => tracing::warn!(file = self.of(what), error = %errno, "a file of the probe stays behind"),
            }
        }
    }
}

fn try_all(ours: BorrowedFd<'_>, names: &Names) -> VfsResult<(Capability, bool)> {
    let (a, b) = (names.of(A), names.of(B));
    make_file(ours, &a)?;
    make_file(ours, &b)?;
    let no_replace = can_refuse_to_replace(ours, names);
    let exchange = rustix::fs::renameat_with(ours, &a, ours, &b, RenameFlags::EXCHANGE).is_ok();
    let can_link = rustix::fs::linkat(ours, &a, ours, names.of(LINK), AtFlags::empty()).is_ok();
    let symlinks = rustix::fs::symlinkat("target", ours, names.of(SYMLINK)).is_ok();
    let stat = rustix::fs::statx(ours, &a, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::BTIME).map_err(fact)?;
    let capability = Capability {
        exchange,
        no_replace,
        hard_links: can_link && are_links_seen(ours, names),
        birth_time: stat.stx_mask & StatxFlags::BTIME.bits() != 0,
        case_folding: rustix::fs::statat(ours, a.to_ascii_uppercase(), AtFlags::SYMLINK_NOFOLLOW).is_ok(),
        symlinks,
    };
    Ok((capability, can_link))
}

/// sshfs makes links, and shows each as a file of its own: with them a file would be credited that still stands under another name.
fn are_links_seen(ours: BorrowedFd<'_>, names: &Names) -> bool {
    let stat = |what| rustix::fs::statat(ours, names.of(what), AtFlags::SYMLINK_NOFOLLOW);
    matches!((stat(A), stat(LINK)), (Ok(a), Ok(link)) if a.st_ino == link.st_ino && link.st_nlink == 2)
}

/// Some file systems take the flag and replace all the same, so both answers are tried.
fn can_refuse_to_replace(ours: BorrowedFd<'_>, names: &Names) -> bool {
    let (a, b, c) = (names.of(A), names.of(B), names.of(C));
    let refused = rustix::fs::renameat_with(ours, &a, ours, &b, RenameFlags::NOREPLACE);
    if refused != Err(Errno::EXIST) {
        return false;
    }
    let there = rustix::fs::renameat_with(ours, &a, ours, &c, RenameFlags::NOREPLACE);
    there.is_ok() && rustix::fs::renameat(ours, &c, ours, &a).is_ok()
}

fn make_file(ours: BorrowedFd<'_>, name: &str) -> VfsResult<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(ours, name, flags, Mode::RUSR | Mode::WUSR).map(drop).map_err(fact)
}
