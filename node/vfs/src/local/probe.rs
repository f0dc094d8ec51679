//! Probes a storage's file system features once, by trying them in `.flotilla`.
//!
//! A full or read-only storage cannot be probed. It is opened all the same, so that its files can be downloaded and
//! removed. Each change then tries the probe first, and no upload begins before the probe has passed.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;
use std::sync::OnceLock;

use rustix::fs::{AtFlags, Mode, OFlags, RenameFlags, ResolveFlags, StatxFlags};
use rustix::io::Errno;

use crate::{Capability, NoGuard, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::internal_dir::{INTERNAL_DIR, enter, with_probe_folder};
use super::marker::MARKER;
use super::system::vfs_error;
use super::{DisabledFeatures, Shared};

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

#[derive(Clone)]
pub(super) struct Features {
    pub capability: Capability,
    /// Whether a file can be moved by linking and then unlinking it.
    pub moves_by_link: bool,
    /// Whether a rename can replace a file that is open.
    pub replaces_open_files: bool,
}

impl Features {
    fn without(mut self, disabled: DisabledFeatures) -> Features {
        self.capability.exchange &= !disabled.exchange;
        self.capability.no_replace &= !disabled.no_replace;
        self.capability.hard_links &= !disabled.hard_links;
        self.moves_by_link &= !disabled.hard_links;
        self
    }

    fn log(&self, storage: &str, path: &Path) {
        tracing::info!(storage, path = %path.display(), capability = ?self.capability, "storage probed");
    }
}

/// What this process knows about a storage's features.
pub(super) struct KnownFeatures {
    probed: OnceLock<Features>,
    /// The features that are in force until the probe has passed.
    assumed: Features,
    disabled: DisabledFeatures,
}

impl KnownFeatures {
    /// Probes the storage. If it takes no new file, its marker must be readable. It may be the wrong folder otherwise.
    pub fn find(
        name: &str,
        path: &Path,
        fs_kind: FsKind,
        storage: &OwnedFd,
        disabled: DisabledFeatures,
    ) -> VfsResult<KnownFeatures> {
        match with_probe_folder(fs_kind, storage, |internal_dir| probe(fs_kind, internal_dir)) {
            Ok(features) => {
                let features = features.without(disabled);
                features.log(name, path);
                Ok(KnownFeatures { assumed: features.clone(), probed: features.into(), disabled })
            }
            Err(error) if error.may_stop_uploads() => {
                let assumed = assume(fs_kind, storage).ok_or(error)?.without(disabled);
                Ok(KnownFeatures { assumed, probed: OnceLock::new(), disabled })
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the features that are in force, without a call to the storage.
    pub fn current(&self) -> &Features {
        self.probed.get().unwrap_or(&self.assumed)
    }
}

impl Shared {
    /// Returns the features for a change. They are the assumed ones only if the storage still cannot be probed.
    pub(super) fn features(&self) -> &Features {
        self.probed_features().unwrap_or(&self.features.assumed)
    }

    /// Probes the storage unless that is done. Fails if it still takes no new file.
    pub(super) fn probed_features(&self) -> VfsResult<&Features> {
        if let Some(features) = self.features.probed.get() {
            return Ok(features);
        }

        let internal_dir = self.internal_dir(&NoGuard::shared())?;
        let features = probe(self.fs_kind, &internal_dir)?.without(self.features.disabled);
        Ok(self.features.probed.get_or_init(|| {
            features.log(&self.name, &self.path);
            features
        }))
    }
}

/// Returns the features that are safe to use without a probe, or `None` if the storage's marker cannot be opened.
fn assume(fs_kind: FsKind, storage: &OwnedFd) -> Option<Features> {
    let guard = NoGuard::shared();
    let internal_dir = enter(fs_kind, &guard, storage, INTERNAL_DIR).ok()??;
    let flags = OFlags::RDONLY | OFlags::NONBLOCK;
    fs_kind.open(&guard, &internal_dir, MARKER.as_bytes(), flags, Mode::empty()).ok()?.ok()?;

    // File patterns depend on this, so only a clear answer means that case matters.
    let other_case = rustix::fs::statat(&internal_dir, MARKER.to_ascii_uppercase(), AtFlags::SYMLINK_NOFOLLOW);
    let case_folding = !matches!(other_case, Err(Errno::NOENT));

    Some(Features {
        // On a local file system, the kernel itself refuses to replace.
        capability: Capability { no_replace: !fs_kind.is_remote(), case_folding, ..Capability::NONE },
        // A link never replaces, and the callers handle a storage that refuses it.
        moves_by_link: true,
        replaces_open_files: matches!(fs_kind, FsKind::Memory | FsKind::Disk | FsKind::Nfs { .. }),
    })
}

/// Tests each feature with temporary files in `internal_dir`. The files are empty, so that they need no free block.
fn probe(fs_kind: FsKind, internal_dir: impl AsFd) -> VfsResult<Features> {
    let names = Names(format!("probe-{:016x}", rand::random::<u64>()));
    make_file(internal_dir.as_fd(), &names.of(A))?;

    let tried = try_all(fs_kind, internal_dir.as_fd(), &names);
    names.remove(internal_dir.as_fd());
    tried
}

/// Returns whether a call has worked. Fails if the storage was full or read-only, which says nothing about a feature.
fn has_worked(outcome: rustix::io::Result<()>) -> VfsResult<bool> {
    match outcome {
        Err(errno @ (Errno::NOSPC | Errno::DQUOT | Errno::ROFS)) => Err(vfs_error(errno)),
        other => Ok(other.is_ok()),
    }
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
    make_file(internal_dir, &b)?;
    let no_replace = can_refuse_to_replace(internal_dir, names)?;
    let exchange = has_worked(rustix::fs::renameat_with(internal_dir, &a, internal_dir, &b, RenameFlags::EXCHANGE))?;
    let can_link = has_worked(rustix::fs::linkat(internal_dir, &a, internal_dir, names.of(LINK), AtFlags::empty()))?;
    let symlinks = has_worked(rustix::fs::symlinkat("target", internal_dir, names.of(SYMLINK)))?;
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
    Ok(Features { capability, moves_by_link: can_link, replaces_open_files })
}

fn can_replace_open_file(internal_dir: BorrowedFd<'_>, names: &Names) -> VfsResult<bool> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    let _open = rustix::fs::openat(internal_dir, names.of(B), flags, Mode::empty()).map_err(vfs_error)?;
    has_worked(rustix::fs::renameat(internal_dir, names.of(A), internal_dir, names.of(B)))
}

/// Returns whether `stat` shows two hard links as one inode. sshfs shows them as separate files, so removing one link
/// would free the quota of a file that still exists.
fn are_links_seen(internal_dir: BorrowedFd<'_>, names: &Names) -> bool {
    let stat = |what| rustix::fs::statat(internal_dir, names.of(what), AtFlags::SYMLINK_NOFOLLOW);
    matches!((stat(A), stat(LINK)), (Ok(a), Ok(link)) if a.st_ino == link.st_ino && link.st_nlink == 2)
}

/// Returns whether a rename with `RENAME_NOREPLACE` fails if the target exists, and succeeds otherwise. Some file
/// systems accept the flag and replace the target anyway.
fn can_refuse_to_replace(internal_dir: BorrowedFd<'_>, names: &Names) -> VfsResult<bool> {
    let (a, b, c) = (names.of(A), names.of(B), names.of(C));
    let refused = rustix::fs::renameat_with(internal_dir, &a, internal_dir, &b, RenameFlags::NOREPLACE);
    if refused != Err(Errno::EXIST) {
        return Ok(false);
    }
    let there = rustix::fs::renameat_with(internal_dir, &a, internal_dir, &c, RenameFlags::NOREPLACE);
    Ok(has_worked(there)? && has_worked(rustix::fs::renameat(internal_dir, &c, internal_dir, &a))?)
}

fn make_file(internal_dir: BorrowedFd<'_>, name: &str) -> VfsResult<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(internal_dir, name, flags, Mode::RUSR | Mode::WUSR).map(drop).map_err(vfs_error)
}
