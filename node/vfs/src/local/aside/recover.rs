//! Brings back files that were set aside by a change that failed, or whose node died.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::fs::{Mode, OFlags};

use super::new_side_name;
use super::record::{Goal, Record};
use crate::local::Shared;
use crate::local::exchange::keep_aside;
use crate::local::fence::{clear, each_name};
use crate::local::open_root::make_folders;
use crate::local::owner::Ownership;
use crate::local::place::{EntryRef, unlink_if_present};
use crate::local::resolve::split;
use crate::local::system::{guarded, identity, vfs_error};
use crate::{GuardRef, VfsError, VfsResult};

/// How often a file's folder is made again, if somebody keeps removing it.
const FOLDER_TRIES: usize = 16;

/// Recovers all files that an ended epoch has set aside in `folder`. Several nodes may do so at once.
///
/// A restored cluster leaves the old cluster's epochs alone until `cluster allow-removals`. A file that the old cluster
/// was renaming when it died has no name until then.
pub(in crate::local) fn recover_all(shared: &Shared, folder: OwnedFd, guard: &GuardRef) -> VfsResult<()> {
    each_name(shared, &folder, guard, |name| match name.split(|byte| *byte == b'.').next() {
        // This is the share's own name for a file that was unlinked while it was open.
        None | Some(b"") => clear(shared, &folder, name, guard),
        Some(file) => recover(shared, (&folder, file), guard),
    })
}

pub(super) fn recover(shared: &Shared, (folder, name): EntryRef<'_>, guard: &GuardRef) -> VfsResult<()> {
    // A frozen node may still move the file to its target. It cannot once the file has another name.
    let seized = [name, b".seized"].concat();
    shared.fs_kind.revalidate(guard, folder, name)?;
    match shared.fs_kind.rename_to_unused(guard, (folder, name), (folder, &seized)) {
        Ok(()) | Err(VfsError::NotFound) => {}
        Err(error) => return Err(error),
    }

    if let Some(file) = shared.fs_kind.lstat(guard, folder, &seized)? {
        let held = (folder, &seized[..]);
        match Record::load(shared.fs_kind, folder, name, guard)? {
            Some(record) if is_reached(shared, &record.goal, file.stx_ino, guard)? => unlink_if_present(guard, held)?,
            Some(record) => restore_to_path(shared, held, &record.origin, guard)?,
            None => keep(shared, held, "a rename was interrupted, and its record is lost", guard)?,
        }
    }
    Record::remove(folder, name, guard)
}

fn is_reached(shared: &Shared, goal: &Goal, own_inode: u64, guard: &GuardRef) -> VfsResult<bool> {
    let (path, name) = split(&goal.path);
    let Some(folder) = open_folder(shared, path, guard)? else { return Ok(false) };

    let found = shared.fs_kind.lstat(guard, &folder, name)?;
    if found.is_none_or(|found| found.stx_ino != goal.replacement.unwrap_or(own_inode)) {
        return Ok(false);
    }

    guarded(guard, || rustix::fs::fsync(&folder))?;
    Ok(true)
}

fn restore_to_path(shared: &Shared, held: EntryRef<'_>, origin: &[u8], guard: &GuardRef) -> VfsResult<()> {
    let Some(folder) = open_folder(shared, split(origin).0, guard)? else {
        restore_to_new_folder(shared, held, origin, guard)?;
        return unlink_if_present(guard, held);
    };

    restore(shared, held, &folder, origin, guard)?;
    guarded(guard, || rustix::fs::fsync(&folder))?;
    unlink_if_present(guard, held)
}

/// Gives a file its former `path` in `folder`. If another file has taken that name, both stay in the folder. The private
/// name may remain as a second link.
pub(super) fn restore(
    shared: &Shared,
    held: EntryRef<'_>,
    folder: &OwnedFd,
    path: &[u8],
    guard: &GuardRef,
) -> VfsResult<()> {
    match restore_in(shared, held, (folder, split(path).1), guard) {
        Err(VfsError::NotFound) => restore_to_new_folder(shared, held, path, guard),
        Err(VfsError::Denied) => keep_homeless(shared, held, path, guard),
        other => other,
    }
}

/// Makes the file's folder again. It looked empty while the file was aside, so somebody may have removed it.
fn restore_to_new_folder(shared: &Shared, held: EntryRef<'_>, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
    let (folder, name) = split(path);
    let Ok(folder) = str::from_utf8(folder) else { return keep_homeless(shared, held, path, guard) };

    for _ in 0..FOLDER_TRIES {
        // Another node may have recovered the file.
        if shared.fs_kind.lstat(guard, held.0, held.1)?.is_none() {
            return Ok(());
        }

        let restored = make_folders(shared, folder, &Ownership::default(), guard).and_then(|made| {
            restore_in(shared, held, (&made, name), guard)?;
            guarded(guard, || rustix::fs::fsync(&made))
        });
        match restored {
            Err(VfsError::NotFound) => {}
            Err(VfsError::Denied | VfsError::NotDirectory | VfsError::StorageRefused(_) | VfsError::Invalid(_)) => {
                break;
            }
            other => return other,
        }
    }
    keep_homeless(shared, held, path, guard)
}

fn restore_in(shared: &Shared, held: EntryRef<'_>, origin: EntryRef<'_>, guard: &GuardRef) -> VfsResult<()> {
    let moved = match shared.move_private(guard, held, origin) {
        // A full share may forbid every link.
        Err(VfsError::NoSpace) => shared.check_and_rename(guard, held, origin),
        other => other,
    };
    match moved {
        Err(VfsError::Exists) => restore_beside(shared, held, origin, guard),
        other => other,
    }
}

fn restore_beside(shared: &Shared, held: EntryRef<'_>, origin: EntryRef<'_>, guard: &GuardRef) -> VfsResult<()> {
    let own = shared.fs_kind.lstat(guard, held.0, held.1)?.ok_or(VfsError::NotFound)?;
    let other = shared.fs_kind.lstat(guard, origin.0, origin.1)?;
    // An earlier attempt has linked the file already.
    if other.is_some_and(|other| identity(&other) == identity(&own)) {
        return Ok(());
    }

    let beside = new_side_name(origin.1);
    shared.fs_kind.rename_to_unused(guard, held, (origin.0, &beside))?;
    tracing::warn!(storage = shared.name, file = %String::from_utf8_lossy(&beside), "file stays under its side name");
    Ok(())
}

fn keep_homeless(shared: &Shared, held: EntryRef<'_>, origin: &[u8], guard: &GuardRef) -> VfsResult<()> {
    let origin = String::from_utf8_lossy(origin);
    keep(shared, held, &format!("a rename of {origin} was interrupted, and its folder is gone or closed"), guard)
}

/// Keeps the file for an operator, unless another node has recovered it meanwhile.
fn keep(shared: &Shared, held: EntryRef<'_>, why: &str, guard: &GuardRef) -> VfsResult<()> {
    if shared.fs_kind.lstat(guard, held.0, held.1)?.is_none() {
        return Ok(());
    }
    keep_aside(shared, held, why, guard)
}

/// Opens a folder of the storage without following symlinks, which could lead into another user's files.
fn open_folder(shared: &Shared, path: &[u8], guard: &GuardRef) -> VfsResult<Option<Arc<OwnedFd>>> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY;
    let mut folder = Arc::clone(&shared.folder);

    for name in path.split(|byte| *byte == b'/').filter(|name| !name.is_empty()) {
        match shared.fs_kind.open(guard, &folder, name, flags, Mode::empty())?.map_err(vfs_error) {
            Ok(below) => folder = Arc::new(below),
            Err(error @ (VfsError::Io(_) | VfsError::NoSpace)) => return Err(error),
            Err(_) => return Ok(None),
        }
    }
    Ok(Some(folder))
}
