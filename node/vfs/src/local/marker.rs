//! The marker, a small text file that identifies a storage and its cluster. It is written once, durably.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rustix::fs::{AtFlags, CWD, Mode, OFlags, Timespec, Timestamps, UTIME_NOW};
use rustix::io::Errno;
use rustix::time::{ClockId, clock_gettime};

use crate::{GuardRef, Marker, NoGuard, VfsError, VfsResult};

use super::internal_dir::{INTERNAL_DIR, enter, enter_or_make};
use super::system::{guarded, identity, stat_of, statx_mask, vfs_error};
use super::{Shared, open_storage_folder, refused};

pub(super) const MARKER: &str = "marker";
/// The maximum number of bytes to read from the marker file that identifies a storage. A valid file has two short
/// lines.
const MARKER_MAX: usize = 4096;
const TRIES: usize = 16;
/// The age at which the timestamps of the storage's marker file are renewed, so that external jobs that delete old
/// files spare it.
const FRESH_SECONDS: i64 = 600;

/// Reads the marker file that identifies the storage. Resolves the storage's path again, to detect an unmounted or
/// replaced network share.
pub(super) fn read(shared: &Shared) -> VfsResult<Option<Marker>> {
    let guard = NoGuard::shared();
    require_same_folder(shared, &guard)?;
    let Some(internal_dir) = enter(shared.fs_kind, &guard, &shared.folder, INTERNAL_DIR)? else {
        shared.cache_internal_dir(None);
        return Ok(None);
    };
    let Some(text) = read_text(shared, &guard, &internal_dir)? else {
        shared.cache_internal_dir(None);
        return Ok(None);
    };
    shared.cache_internal_dir(Some(Arc::new(internal_dir)));
    parse(&text).map(Some).ok_or_else(|| refused(&shared.path, "its marker is damaged"))
}

fn require_same_folder(shared: &Shared, guard: &GuardRef) -> VfsResult<()> {
    let stat = match open_storage_folder(&shared.path) {
        // Only an open makes NFS contact its server, but a stat is enough to detect another mount.
        Err(error) if error.lacks_descriptors() => {
            guarded(guard, || rustix::fs::statx(CWD, &shared.path, AtFlags::empty(), statx_mask()))?
        }
        opened => stat_of(guard, opened?)?,
    };
    if identity(&stat) != shared.folder_identity || stat.stx_mnt_id != shared.mount {
        shared.is_replaced.store(true, Ordering::Release);
        return Err(refused(&shared.path, "another folder or mount is there now than when it was opened"));
    }
    Ok(())
}

fn read_text(shared: &Shared, guard: &GuardRef, internal_dir: impl AsFd) -> VfsResult<Option<Vec<u8>>> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file = match shared.fs_kind.open(guard, &internal_dir, MARKER.as_bytes(), flags, Mode::empty())? {
        Ok(file) => file,
        Err(Errno::NOENT) => return Ok(None),
        Err(errno) => return Err(vfs_error(errno)),
    };
    keep_fresh(&file);
    let mut text = Vec::with_capacity(MARKER_MAX);
    while text.len() < MARKER_MAX {
        let offset = text.len() as u64;
        let count = guarded(guard, || rustix::io::pread(&file, rustix::buffer::spare_capacity(&mut text), offset))?;
        if count == 0 {
            break;
        }
    }
    Ok(Some(text))
}

/// Renews the timestamps of the storage's marker file if it is older than [`FRESH_SECONDS`]. Ignores errors, because a
/// read-only storage is still usable.
fn keep_fresh(marker: &OwnedFd) {
    let limit = clock_gettime(ClockId::Realtime).tv_sec - FRESH_SECONDS;
    if rustix::fs::fstat(marker).is_ok_and(|stat| stat.st_mtime < limit) {
        let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
        let _ = rustix::fs::futimens(marker, &Timestamps { last_access: now, last_modification: now });
    }
}

/// Creates the marker file that identifies the storage. Fails with [`VfsError::Exists`] if that file exists.
pub(super) fn write(shared: &Shared, marker: &Marker) -> VfsResult<()> {
    let text = print(marker)?;
    let guard = NoGuard::shared();
    require_same_folder(shared, &guard)?;
    for _ in 0..TRIES {
        let (internal_dir, _) = enter_or_make(shared.fs_kind, &guard, &shared.folder, INTERNAL_DIR)?;
        match write_into(shared, &internal_dir, text.as_bytes(), &guard) {
            // Another node's probe removed the empty folder concurrently.
            Err(VfsError::NotFound) => continue,
            other => other?,
        }
        guarded(&guard, || rustix::fs::fsync(&internal_dir))?;
        guarded(&guard, || rustix::fs::fsync(&shared.folder))?;
        shared.cache_internal_dir(Some(Arc::new(internal_dir)));
        return Ok(());
    }
    Err(VfsError::Io(std::io::Error::other("the folder for the marker vanishes as often as it is made")))
}

fn write_into(shared: &Shared, internal_dir: &OwnedFd, text: &[u8], guard: &GuardRef) -> VfsResult<()> {
    if !shared.capability.no_replace && !shared.moves_by_link {
        // This is exclusive but not atomic. A crash here leaves a marker that is refused as damaged.
        return write_draft(guard, internal_dir, MARKER, text);
    }
    let draft = format!("{MARKER}-{:016x}", rand::random::<u64>());
    let (from, to) = ((internal_dir, draft.as_bytes()), (internal_dir, MARKER.as_bytes()));
    let placed = write_draft(guard, internal_dir, &draft, text).and_then(|()| shared.place_new(guard, from, to));
    if placed.is_err() {
        let _ = rustix::fs::unlinkat(internal_dir, &draft, AtFlags::empty());
    }
    placed
}

fn write_draft(guard: &GuardRef, internal_dir: &OwnedFd, draft: &str, text: &[u8]) -> VfsResult<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = guarded(guard, || rustix::fs::openat(internal_dir, draft, flags, Mode::RUSR | Mode::WUSR))?;
    let mut done = 0;
    while done < text.len() {
        done += guarded(guard, || rustix::io::pwrite(&file, &text[done..], done as u64))?;
    }
    guarded(guard, || rustix::fs::fsync(&file))
}

fn print(marker: &Marker) -> VfsResult<String> {
    let is_plain = |id: &str| {
        !id.is_empty()
            && id.len() <= 256
            && id.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'"' && byte != b'\\')
    };
    if !is_plain(&marker.storage_id) || !is_plain(&marker.cluster_id) {
        return Err(VfsError::Invalid("an id in a marker is 1 to 256 plain characters"));
    }
    Ok(format!("storage_id = \"{}\"\ncluster_id = \"{}\"\n", marker.storage_id, marker.cluster_id))
}

fn parse(text: &[u8]) -> Option<Marker> {
    let text = std::str::from_utf8(text).ok()?;
    let value = |key: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(key))?;
        line.strip_prefix(" = \"")?.strip_suffix('"').filter(|id| !id.is_empty()).map(str::to_owned)
    };
    Some(Marker { storage_id: value("storage_id")?, cluster_id: value("cluster_id")? })
}
