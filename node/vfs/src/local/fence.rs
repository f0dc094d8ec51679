//! Fences a node whose lease (epoch) has ended, by removing the staging folder with its unfinished uploads. If the node
//! was only frozen and resumes, it can no longer publish them (protocol rule 8.5).

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::fs::{AtFlags, Dir, Mode, OFlags};
use rustix::io::Errno;

use crate::{EpochEndedFn, FileKind, GuardRef, VfsError, VfsResult};

use super::exchange::keep_aside;
use super::internal_dir::enter;
use super::system::{attempt, guarded, kind, lstat_cached, vfs_error};
use super::{Shared, aside};

/// The maximum number of attempts to empty and remove the staging folder of a node that lost its lease.
///
/// Files can still appear in the folder. Each of that node's threads that froze inside a system call can add one file.
/// NFS also leaves a placeholder for each deleted file that is still open on this machine.
const ROUNDS: u32 = 100;
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Empties and removes the account's staging folder for the ended node lease `epoch`. The call is idempotent, and may
/// run on several nodes concurrently.
pub(super) fn fence(shared: &Shared, account: u64, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
    shared.staging.end(account, epoch);
    super::review::clear(shared, account, epoch);
    let internal_dir = shared.internal_dir(guard)?;
    let Some(of_account) = enter(shared.fs_kind, guard, &internal_dir, &account.to_string())? else { return Ok(()) };

    remove_folder(shared, &of_account, &format!("{epoch}{}", aside::SUFFIX), guard)?;
    remove_folder(shared, &of_account, &epoch.to_string(), guard)?;
    // Sync even if another node removed the folders, because the fence holds only once it is durable.
    guarded(guard, || rustix::fs::fsync(&of_account))
}

fn remove_folder(shared: &Shared, of_account: &OwnedFd, name: &str, guard: &GuardRef) -> VfsResult<()> {
    for round in 0..ROUNDS {
        empty(shared, of_account, name, guard)?;
        match attempt(guard, || rustix::fs::unlinkat(of_account, name, AtFlags::REMOVEDIR))? {
            Ok(()) | Err(Errno::NOENT) => return Ok(()),
            Err(Errno::NOTEMPTY | Errno::EXIST | Errno::BUSY) => {}
            Err(errno) => return Err(vfs_error(errno)),
        }
        // There is no event to wait for. This sleeps on the blocking pool, a bounded number of times.
        std::thread::sleep(Duration::from_millis(u64::from(round)).min(PAUSE_MAX));
    }
    Err(VfsError::Io(std::io::Error::other(format!("the staging folder {name} fills as often as it is emptied"))))
}

/// Removes the account's empty staging folders that belong to ended epochs (node leases). Returns the ended epochs
/// whose folders are not empty, as a failed `rmdir` shows.
pub(super) fn sweep(shared: &Shared, account: u64, is_over: &EpochEndedFn, guard: &GuardRef) -> VfsResult<Vec<u64>> {
    let internal_dir = shared.internal_dir(guard)?;
    let Some(of_account) = enter(shared.fs_kind, guard, &internal_dir, &account.to_string())? else {
        return Ok(Vec::new());
    };
    let (mut over, mut left) = (Vec::new(), Vec::new());
    each_name(shared, &of_account, guard, |name| {
        // Accept only canonical decimal numbers, as we write them.
        let Ok(name) = std::str::from_utf8(name) else { return Ok(()) };
        let number = name.strip_suffix(aside::SUFFIX).unwrap_or(name);
        if let Ok(epoch) = number.parse::<u64>()
            && epoch.to_string() == number
            && is_over(epoch)
        {
            over.push((epoch, name.to_owned()));
        }
        Ok(())
    })?;
    for (epoch, name) in over {
        shared.staging.end(account, epoch);
        super::review::clear(shared, account, epoch);
        if !remove_empty(&of_account, &name, guard)? && !left.contains(&epoch) {
            left.push(epoch);
        }
    }
    Ok(left)
}

/// Removes a deleted account's staging folders. Does not retry, because the account gets no new uploads. If a file does
/// appear meanwhile, its folder is left in place.
pub(super) fn forget(shared: &Shared, account: u64, guard: &GuardRef) -> VfsResult<()> {
    let (internal_dir, account) = (shared.internal_dir(guard)?, account.to_string());
    let Some(of_account) = enter(shared.fs_kind, guard, &internal_dir, &account)? else { return Ok(()) };
    each_name(shared, &of_account, guard, |epoch| {
        let Ok(epoch) = std::str::from_utf8(epoch) else { return Ok(()) };
        empty(shared, &of_account, epoch, guard)?;
        remove_empty(&of_account, epoch, guard).map(drop)
    })?;
    remove_empty(&internal_dir, &account, guard).map(drop)
}

/// Removes a folder. Returns `false` if it is not empty.
fn remove_empty(above: &OwnedFd, folder: &str, guard: &GuardRef) -> VfsResult<bool> {
    match attempt(guard, || rustix::fs::unlinkat(above, folder, AtFlags::REMOVEDIR))? {
        // Another node may have removed it.
        Ok(()) | Err(Errno::NOENT) => Ok(true),
        Err(Errno::NOTEMPTY | Errno::EXIST | Errno::BUSY) => Ok(false),
        Err(errno) => Err(vfs_error(errno)),
    }
}

/// Deletes the files in a staging folder. A directory there belongs to a user and was swapped in by a race, so it is
/// moved to `.flotilla/kept/` instead. Files that a rename has set aside get their names back.
fn empty(shared: &Shared, of_account: &OwnedFd, name: &str, guard: &GuardRef) -> VfsResult<()> {
    let Some(folder) = enter(shared.fs_kind, guard, of_account, name)? else { return Ok(()) };
    let emptied = if name.ends_with(aside::SUFFIX) {
        aside::recover_all(shared, folder, guard)
    } else {
        each_name(shared, &folder, guard, |name| clear(shared, &folder, name, guard))
    };

    match emptied {
        // Another node's fence has removed the folder meanwhile.
        Err(VfsError::NotFound) => Ok(()),
        other => other,
    }
}

pub(super) fn each_name(
    shared: &Shared,
    folder: &OwnedFd,
    guard: &GuardRef,
    mut each: impl FnMut(&[u8]) -> VfsResult<()>,
) -> VfsResult<()> {
    shared.fs_kind.refresh(guard, folder)?;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let listed = guarded(guard, || rustix::fs::openat(folder, c".", flags, Mode::empty()))?;
    let mut names = Dir::new(listed).map_err(vfs_error)?;
    loop {
        guard.check()?;
        let Some(entry) = names.read() else { return Ok(()) };
        let entry = entry.map_err(vfs_error)?;
        let name = entry.file_name().to_bytes();
        if !matches!(name, b"." | b"..") {
            each(name)?;
        }
    }
}

pub(super) fn clear(shared: &Shared, folder: &OwnedFd, name: &[u8], guard: &GuardRef) -> VfsResult<()> {
    let Some(stat) = lstat_cached(guard, folder, name)? else { return Ok(()) };
    if kind(&stat) == FileKind::Directory {
        return match keep_aside(shared, (folder, name), "a directory was in a fenced staging folder", guard) {
            Err(VfsError::NotFound) => Ok(()),
            other => other,
        };
    }
    match attempt(guard, || rustix::fs::unlinkat(folder, name, AtFlags::empty()))? {
        // The entry may now be a directory, or NFS's name for an open file. The next round handles it.
        Ok(()) | Err(Errno::NOENT | Errno::ISDIR | Errno::PERM | Errno::BUSY) => Ok(()),
        Err(errno) => Err(vfs_error(errno)),
    }
}
