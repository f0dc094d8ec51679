//! Opens or creates an account's root folder, and checks whether a root is empty.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use rustix::fs::{Dir, Mode, OFlags};
use rustix::io::Errno;

use crate::{GuardRef, NoGuard, Owner, VfsError, VfsResult};

use super::Shared;
use super::attributes::{ACL, set_acl};
use super::inherit::DEFAULT_ACL;
use super::internal_dir::is_internal;
use super::owner::Ownership;
use super::resolve::check_path;
use super::root::OpenRoot;
use super::system::{attempt, guarded, identity, stat_of, vfs_error};

/// Opens or creates the root at `path`, relative to the storage. An empty path means the storage's top folder.
pub(super) fn open_root(shared: &Arc<Shared>, path: &str, account: u64, owner: Owner) -> VfsResult<OpenRoot> {
    let guard = NoGuard::shared();
    // Nothing is created in a storage without its marker.
    shared.internal_dir(&guard)?;
    let ownership = Ownership::new(owner);
    let folder = make_folders(shared, path, &ownership, &guard)?;
    root_at(shared, path, account, ownership, folder, &guard)
}

/// Makes a root of `folder`, which was found at `path`.
pub(super) fn root_at(
    shared: &Arc<Shared>,
    path: &str,
    account: u64,
    ownership: Ownership,
    folder: Arc<OwnedFd>,
    guard: &GuardRef,
) -> VfsResult<OpenRoot> {
    let (internal_dir, stat) = (shared.internal_dir(guard)?, stat_of(guard, &folder)?);
    require_same_mount(shared, &internal_dir, &folder, path, guard)?;
    let hidden_dir = if path.is_empty() { Some(identity(&stat_of(guard, &internal_dir)?)) } else { None };
    Ok(OpenRoot {
        shared: shared.clone(),
        path: path.to_owned(),
        revalidated_at: Instant::now().into(),
        account,
        folder,
        identity: identity(&stat),
        hidden_dir,
        ownership,
        staging: Mutex::new(None),
    })
}

/// Returns whether the root has any entry other than the storage's `.flotilla`.
pub(super) fn is_root_used(shared: &Shared, path: &str) -> VfsResult<bool> {
    let guard = NoGuard::shared();
    let Some(folder) = find_root(shared, path, &guard)? else { return Ok(false) };
    shared.fs_kind.refresh(&guard, &folder)?;
    let mut listing = Dir::new(folder).map_err(vfs_error)?;
    while let Some(entry) = listing.read() {
        let entry = entry.map_err(vfs_error)?;
        let name = entry.file_name().to_bytes();
        let is_skipped = matches!(name, b"." | b"..") || (path.is_empty() && is_internal(name));
        if !is_skipped {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Opens a new descriptor for a root. Returns `None` if the root does not exist.
pub(super) fn find_root(shared: &Shared, path: &str, guard: &GuardRef) -> VfsResult<Option<OwnedFd>> {
    check_root_path(path)?;
    let mut folder = enter(shared, &shared.folder, ".", guard)?;
    for part in path.split('/').filter(|part| !part.is_empty()) {
        folder = match folder {
            Some(folder) => enter(shared, &folder, part, guard)?,
            None => return Ok(None),
        };
    }
    Ok(folder)
}

pub(super) fn make_folders(
    shared: &Shared,
    path: &str,
    ownership: &Ownership,
    guard: &GuardRef,
) -> VfsResult<Arc<OwnedFd>> {
    check_root_path(path)?;
    let (mut folder, mut was_made) = (shared.folder.clone(), false);
    for part in path.split('/').filter(|part| !part.is_empty()) {
        let entered = enter_or_make(shared, &folder, part, guard)?;
        (folder, was_made) = (Arc::new(entered.0), entered.1);
    }
    // Change only the root's owner. The folders above it may be other users' roots.
    if was_made {
        ownership.chown(&folder, guard)?;
    }
    Ok(folder)
}

fn check_root_path(path: &str) -> VfsResult<()> {
    check_path(path.as_bytes())?;
    let first = path.split('/').next().unwrap_or_default();
    if is_internal(first.as_bytes()) {
        return Err(VfsError::Invalid("a root may not lie in .flotilla"));
    }
    Ok(())
}

/// Opens or creates a folder. Also returns whether it was missing.
fn enter_or_make(shared: &Shared, parent: &OwnedFd, name: &str, guard: &GuardRef) -> VfsResult<(OwnedFd, bool)> {
    if let Some(folder) = enter(shared, parent, name, guard)? {
        return Ok((folder, false));
    }

    let is_new = match attempt(guard, || rustix::fs::mkdirat(parent, name, Mode::RWXU))? {
        Ok(()) => true,
        Err(Errno::EXIST) => false,
        Err(errno) => return Err(vfs_error(errno)),
    };
    let folder = enter(shared, parent, name, guard)?.ok_or(VfsError::NotFound)?;

    // The mode masks an inherited ACL, but a client's chmod would let its system users in.
    if is_new {
        set_acl(&folder, ACL, None, guard)?;
        set_acl(&folder, DEFAULT_ACL, None, guard)?;
    }
    guarded(guard, || rustix::fs::fsync(parent))?;
    Ok((folder, true))
}

/// Opens one folder on the path to a root. Refuses symlinks, because a client that owns a parent folder could redirect
/// them.
fn enter(shared: &Shared, parent: impl AsFd, name: &str, guard: &GuardRef) -> VfsResult<Option<OwnedFd>> {
    // NO_SYMLINKS refuses a symlink with ELOOP. Adding O_NOFOLLOW would turn that into ENOTDIR.
    let flags = OFlags::RDONLY | OFlags::DIRECTORY;
    match shared.fs_kind.open(guard, &parent, name.as_bytes(), flags, Mode::empty())? {
        Ok(folder) => Ok(Some(folder)),
        Err(Errno::NOENT) => Ok(None),
        Err(Errno::LOOP) => Err(VfsError::StorageRefused(format!("{name}: a symbolic link on the way to a root"))),
        Err(Errno::XDEV) => Err(other_mount(name)),
        Err(errno) => Err(vfs_error(errno)),
    }
}

/// Checks that the root folder `folder` is on the same mount and device as `.flotilla`, from which uploads are renamed
/// into it. The device matters because renames fail between two subvolumes of one mount.
fn require_same_mount(
    shared: &Shared,
    internal_dir: &OwnedFd,
    folder: &OwnedFd,
    path: &str,
    guard: &GuardRef,
) -> VfsResult<()> {
    let (root, staging) = (stat_of(guard, folder)?, stat_of(guard, internal_dir)?);
    let is_same = root.stx_mnt_id == shared.mount
        && root.stx_mnt_id == staging.stx_mnt_id
        && (root.stx_dev_major, root.stx_dev_minor) == (staging.stx_dev_major, staging.stx_dev_minor);
    if is_same { Ok(()) } else { Err(other_mount(path)) }
}

fn other_mount(what: &str) -> VfsError {
    VfsError::StorageRefused(format!(
        "{what}: another mount or volume than the storage's; make it a storage of its own"
    ))
}
