//! Finds out whether a file is open for writing, before it is removed after a copy or by retention (protocol rule 8.8).
//!
//! A handle that writes in place holds a lock on one byte far beyond the end of any file. The lock belongs to the open
//! file description, so it ends with the handle or its process, and a share shows it to all nodes. Other programs take
//! no such lock. They are looked for in `/proc`.

use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use rustix::fs::{AtFlags, CWD, Mode, OFlags};
use rustix::io::Errno;

use crate::{FileKind, GuardRef, VfsError, VfsResult, Writers};

use super::file::LocalFile;
use super::fs_kind::FsKind;
use super::internal_dir::is_internal;
use super::resolve::{Access, ResolvedPath};
use super::root::OpenRoot;
use super::stage::Target;
use super::system::{Identity, attempt, descriptor_path, identity, kind, stat_of, statx_mask};
use super::temporary_names::is_temporary;
use super::{Shared, aside};

/// The offset from which writers choose their byte. Locks on the content end here.
pub(super) const FIRST_MARK: i64 = 1 << 62;
/// The byte that is locked while a file's next version is published, or an append is copied into it. It lies behind all marks.
const VERSION_LOCK: i64 = FIRST_MARK + (1 << 32);
/// The number of other programs' descriptors after which the search gives up.
const MAX_DESCRIPTORS: usize = 200_000;

/// Describes `len` bytes from `start`, or all of them if `len` is 0. `kind` is `F_RDLCK`, `F_WRLCK` or `F_UNLCK`.
fn range(kind: libc::c_int, start: i64, len: i64) -> libc::flock {
    let (l_type, l_whence) = (kind as libc::c_short, libc::SEEK_SET as libc::c_short);
    libc::flock { l_type, l_whence, l_start: start, l_len: len, l_pid: 0 }
}

/// Takes or releases a lock of the open file description, without waiting.
pub(super) fn set_lock(file: &OwnedFd, kind: libc::c_int, start: i64, len: i64) -> rustix::io::Result<()> {
    let done = fcntl(file, FcntlArg::F_OFD_SETLK(&range(kind, start, len)));
    done.map(drop).map_err(|errno| Errno::from_raw_os_error(errno as i32))
}

/// Marks a file as being written until `file` is closed. Without the lock the writer goes on, because a share may lack
/// locks.
pub(super) fn mark_writer(file: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
    let byte = FIRST_MARK + i64::from(rand::random::<u32>());
    if let Err(error) = attempt(guard, || set_lock(file, libc::F_WRLCK, byte, 1))? {
        tracing::debug!(%error, "a file that is open for writing could not be locked");
    }
    Ok(())
}

/// Ends the mark before `file` is closed. After a failure it ends with the close.
pub(super) fn unmark_writer(file: &OwnedFd) {
    let _ = set_lock(file, libc::F_UNLCK, FIRST_MARK, VERSION_LOCK - FIRST_MARK);
}

/// Marks a file that was just opened for writing, and returns whether it still has its name. If it has not, whoever
/// took it away may have missed the mark.
pub(super) fn mark_writer_at(resolved: &ResolvedPath, file: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
    mark_writer(file, guard)?;
    let opened = identity(&stat_of(guard, file)?);
    Ok(resolved.lstat(guard)?.is_some_and(|found| identity(&found) == opened))
}

impl Target {
    /// Returns the locked file. Returns `None` if it is missing or cannot be locked at all.
    pub(super) fn lock_version(&self, guard: &GuardRef) -> VfsResult<Option<LocalFile>> {
        let shared = &self.root.shared;
        let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NOCTTY | OFlags::NONBLOCK;
        let Ok(file) = shared.fs_kind.open(guard, &self.folder, &self.name, flags, Mode::empty())? else {
            return Ok(None);
        };

        take_version_lock(shared, file, libc::F_WRLCK, guard)
    }
}

fn take_version_lock(
    shared: &Arc<Shared>,
    file: OwnedFd,
    kind: libc::c_int,
    guard: &GuardRef,
) -> VfsResult<Option<LocalFile>> {
    match set_lock(&file, kind, VERSION_LOCK, 1) {
        Ok(()) => {}
        Err(Errno::WOULDBLOCK | Errno::ACCESS) => return Err(VfsError::BeingWritten),
        Err(_) => return Ok(None),
    }

    let inode = identity(&stat_of(guard, &file)?).inode;
    Ok(Some(LocalFile::new(shared.clone(), file, inode, None)))
}

impl OpenRoot {
    /// The lock is one for reading, so that neither [`Self::has_writer`] nor inotify takes its holder for a writer.
    pub(super) fn keep_unchanged(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Option<LocalFile>> {
        match self.resolve(path, Access::Names, guard)?.open(OFlags::RDONLY, Mode::empty(), guard) {
            Ok(file) => take_version_lock(&self.shared, file, libc::F_RDLCK, guard),
            Err(VfsError::Denied) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) fn has_writer(&self, path: &[u8], writers: Writers, guard: &GuardRef) -> VfsResult<bool> {
        let resolved = self.resolve(path, Access::Names, guard)?;
        let found = resolved.stat(guard)?;
        if kind(&found) != FileKind::File {
            return Ok(false);
        }
        Ok(is_marked(&resolved, guard)?
            || writers == Writers::All && is_written_by_program(&resolved.name, identity(&found)))
    }
}

fn is_marked(resolved: &ResolvedPath, guard: &GuardRef) -> VfsResult<bool> {
    let file = match resolved.open(OFlags::RDONLY, Mode::empty(), guard) {
        Err(VfsError::Denied) => return Ok(false),
        opened => opened?,
    };
    guard.check()?;
    Ok(has_other_mark(&file))
}

pub(super) fn has_other_mark(file: &OwnedFd) -> bool {
    let mut lock = range(libc::F_RDLCK, FIRST_MARK, 0);
    fcntl(file, FcntlArg::F_OFD_GETLK(&mut lock)).is_ok() && i32::from(lock.l_type) != libc::F_UNLCK
}

/// Returns whether a writer's file may have been removed or replaced. Its last link stays for a while in a staging
/// folder, or under a share's temporary name.
pub(super) fn has_lost_its_name(fs_kind: FsKind, file: &OwnedFd, guard: &GuardRef) -> VfsResult<bool> {
    // The path is read first, because the last link may go in between.
    let path = attempt(guard, || rustix::fs::readlinkat(CWD, descriptor_path(file), Vec::new()))?.unwrap_or_default();
    let links = stat_of(guard, file).map_err(VfsError::on_open_file)?.stx_nlink;
    if links == 0 || path.as_bytes().ends_with(b" (deleted)") {
        return Ok(links == 0);
    }

    Ok(match Vec::from_iter(path.as_bytes().split(|byte| *byte == b'/'))[..] {
        // A rename has left this name behind, and a second link is the new name.
        [.., folder, name] if is_temporary(fs_kind, name) && folder.ends_with(aside::SUFFIX.as_bytes()) => links == 1,
        // Any further link may be another handle's temporary name.
        [.., name] if is_temporary(fs_kind, name) => true,
        [.., internal, _account, epoch, _name] => {
            links == 1 && is_internal(internal) && epoch.iter().all(u8::is_ascii_digit)
        }
        _ => false,
    })
}

/// Returns whether another visible process has the file open for writing.
fn is_written_by_program(name: &[u8], file: Identity) -> bool {
    let entries = |folder: &Path| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let is_other =
        |name: &OsStr| name.to_str().and_then(|pid| pid.parse().ok()).is_some_and(|pid: u32| pid != std::process::id());
    let processes = entries(Path::new("/proc")).filter(|entry| is_other(&entry.file_name()));
    let descriptors = processes.flat_map(|process| entries(&process.path().join("fd")));
    descriptors.take(MAX_DESCRIPTORS).any(|descriptor| writes_to(&descriptor.path(), name, file))
}

/// Returns whether a link in `/proc/PID/fd` writes to the file. The name is compared first, because following a link
/// into a hung share would block.
fn writes_to(link: &Path, name: &[u8], file: Identity) -> bool {
    let how = AtFlags::STATX_DONT_SYNC;
    std::fs::read_link(link).is_ok_and(|target| target.file_name() == Some(OsStr::from_bytes(name)))
        && std::fs::symlink_metadata(link).is_ok_and(|link| link.mode() & libc::S_IWUSR != 0)
        && rustix::fs::statx(CWD, link, how, statx_mask()).is_ok_and(|stat| identity(&stat) == file)
}
