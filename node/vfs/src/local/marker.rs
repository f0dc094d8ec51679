//! The marker, a small text file that identifies a storage and its cluster. It is written once, durably.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use rustix::fs::{AtFlags, CWD, Mode, OFlags, Timespec, Timestamps, UTIME_NOW};
use rustix::io::Errno;
use rustix::time::{ClockId, clock_gettime};

use crate::{GuardRef, Marker, NoGuard, VfsError, VfsResult};

use super::capture::digest_of_handle;
use super::file::{read_all, write_new};
use super::internal_dir::{INTERNAL_DIR, enter, enter_or_make};
use super::system::{Identity, guarded, identity, inode_name, stat_of, statx_mask, vfs_error};
use super::{Shared, open_storage_folder, refused};

pub(super) const MARKER: &str = "marker";
/// The maximum number of bytes to read from the marker file that identifies a storage. A valid file has two short
/// lines.
const MARKER_MAX: usize = 4096;
const TRIES: usize = 16;
/// The age at which the timestamps of the storage's marker file are renewed, so that external jobs that delete old
/// files spare it.
const FRESH_SECONDS: i64 = 600;

/// Keeps the health check from waiting for a renewal of the marker's timestamps.
///
/// An NFS 4 server holds a renewal back until every client has returned its delegation, which takes 90 s for a lost
/// machine. Meanwhile this machine's kernel lets nobody read the file.
#[derive(Default)]
pub(super) struct Renewal {
    is_running: AtomicBool,
    /// Held shared while the marker is read, and exclusively while it is renewed.
    access: RwLock<()>,
    last_read: Mutex<Option<(Identity, Vec<u8>)>>,
}

/// Reads the marker file that identifies the storage. Resolves the storage's path again, to detect an unmounted or
/// replaced network share.
pub(super) fn read(shared: &Arc<Shared>) -> VfsResult<Option<Marker>> {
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

/// Identifies this copy of the storage by the folder that holds the marker.
pub(super) fn copy_id(shared: &Shared) -> VfsResult<u64> {
    let guard = NoGuard::shared();
    let folder = shared.internal_dir(&guard)?;
    let name = inode_name(&stat_of(&guard, &folder)?);

    // Two new file systems may give the folder the same number.
    let stamp = match name.birth_ns {
        0 => digest_of_handle(&folder).unwrap_or(0),
        birth_ns => birth_ns.cast_unsigned(),
    };
    Ok(name.inode.rotate_left(32) ^ stamp)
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

fn read_text(shared: &Arc<Shared>, guard: &GuardRef, internal_dir: impl AsFd) -> VfsResult<Option<Vec<u8>>> {
    let renewal = &shared.marker_renewal;
    let reading = renewal.access.try_read();
    if reading.is_none() {
        let Some(found) = shared.fs_kind.lstat(guard, &internal_dir, MARKER.as_bytes())? else { return Ok(None) };
        if let Some((file, text)) = &*renewal.last_read.lock()
            && *file == identity(&found)
        {
            return Ok(Some(text.clone()));
        }
    }

    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file = match shared.fs_kind.open(guard, &internal_dir, MARKER.as_bytes(), flags, Mode::empty())? {
        Ok(file) => file,
        Err(Errno::NOENT) => return Ok(None),
        Err(errno) => return Err(vfs_error(errno)),
    };
    let text = read_all(&file, 0, MARKER_MAX, guard)?.to_vec();
    let stat = stat_of(guard, &file)?;
    *renewal.last_read.lock() = Some((identity(&stat), text.clone()));

    if stat.stx_mtime.tv_sec < clock_gettime(ClockId::Realtime).tv_sec - FRESH_SECONDS {
        renew(Arc::clone(shared), file);
    }
    Ok(Some(text))
}

/// Renews the marker's timestamps in the background. Ignores errors, because a read-only storage is still usable.
fn renew(shared: Arc<Shared>, marker: OwnedFd) {
    if shared.marker_renewal.is_running.swap(true, Ordering::AcqRel) {
        return;
    }

    tokio::task::spawn_blocking(move || {
        let _alone = shared.marker_renewal.access.write();
        let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
        let _ = rustix::fs::futimens(marker, &Timestamps { last_access: now, last_modification: now });
        shared.marker_renewal.is_running.store(false, Ordering::Release);
    });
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
    if !shared.features().capability.no_replace && !shared.features().moves_by_link {
        // This is exclusive but not atomic. A crash here leaves a marker that is refused as damaged.
        return write_new(guard, (internal_dir, MARKER.as_bytes()), text);
    }
    let draft = format!("{MARKER}-{:016x}", rand::random::<u64>());
    let (from, to) = ((internal_dir, draft.as_bytes()), (internal_dir, MARKER.as_bytes()));
    let placed = write_new(guard, from, text).and_then(|()| shared.place_new(guard, from, to));
    if placed.is_err() {
        let _ = rustix::fs::unlinkat(internal_dir, &draft, AtFlags::empty());
    }
    placed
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
