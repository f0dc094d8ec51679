//! Ends an epoch's staging folder for good, so that a late publish of a frozen node fails (`docs/protocol.md` 8.5).

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::fs::{AtFlags, Dir, Mode, OFlags};
use rustix::io::Errno;

use crate::backend::{FileKind, GuardRef, IsOver, VfsError, VfsResult};

use super::Shared;
use super::exchange::keep_aside;
use super::ours::enter;
use super::system::{attempt, fact, guarded, kind, look_at};

/// Rounds of emptying and removing. A thread of the dead epoch that was frozen inside a call can add one file; NFS keeps a name for
/// each file that a process here still has open, until that call returns.
const ROUNDS: u32 = 100;
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Idempotent; may run on several nodes at once.
pub(super) fn fence(shared: &Shared, account: u64, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
    shared.staging.end(account, epoch);
    super::review::clear(shared, account, epoch);
    let ours = shared.ours(guard)?;
    let Some(of_account) = enter(shared.keeper, guard, &ours, &account.to_string())? else { return Ok(()) };
    let name = epoch.to_string();
    for round in 0..ROUNDS {
        if let Some(folder) = enter(shared.keeper, guard, &of_account, &name)? {
            empty(shared, folder, guard)?;
        }
        match attempt(guard, || rustix::fs::unlinkat(&of_account, &name, AtFlags::REMOVEDIR))? {
            // Synced also when somebody else removed it: only then is it the end of it.
            Ok(()) | Err(Errno::NOENT) => return guarded(guard, || rustix::fs::fsync(&of_account)),
            Err(Errno::NOTEMPTY | Errno::EXIST | Errno::BUSY) => {}
            Err(errno) => return Err(fact(errno)),
        }
        // On the blocking pool, a bounded number of times; there is no event to wait for.
        std::thread::sleep(Duration::from_millis(u64::from(round)).min(PAUSE_MAX));
    }
    Err(VfsError::Io(std::io::Error::other(format!(
        "the staging folder {account}/{epoch} fills as often as it is emptied"
    ))))
}

/// Removes folders without looking into them: the system refuses one in which something lies.
pub(super) fn sweep(shared: &Shared, account: u64, is_over: &IsOver, guard: &GuardRef) -> VfsResult<Vec<u64>> {
    let ours = shared.ours(guard)?;
    let Some(of_account) = enter(shared.keeper, guard, &ours, &account.to_string())? else { return Ok(Vec::new()) };
    let (mut over, mut left) = (Vec::new(), Vec::new());
    each_name(shared, &of_account, guard, |name| {
        // Names of ours are numbers as we write them.
        let epoch = std::str::from_utf8(name).ok().and_then(|name| name.parse::<u64>().ok());
        over.extend(epoch.filter(|epoch| epoch.to_string().as_bytes() == name && is_over(*epoch)));
        Ok(())
    })?;
    for epoch in over {
        shared.staging.end(account, epoch);
        super::review::clear(shared, account, epoch);
        if !remove_empty(&of_account, &epoch.to_string(), guard)? {
            left.push(epoch);
        }
    }
    Ok(left)
}

/// One round: in an account that is gone nobody adds anything, and what fills again stays.
pub(super) fn forget(shared: &Shared, account: u64, guard: &GuardRef) -> VfsResult<()> {
    let (ours, account) = (shared.ours(guard)?, account.to_string());
    let Some(of_account) = enter(shared.keeper, guard, &ours, &account)? else { return Ok(()) };
    each_name(shared, &of_account, guard, |epoch| {
        let Ok(epoch) = std::str::from_utf8(epoch) else { return Ok(()) };
        if let Some(folder) = enter(shared.keeper, guard, &of_account, epoch)? {
            empty(shared, folder, guard)?;
        }
        remove_empty(&of_account, epoch, guard).map(drop)
    })?;
    remove_empty(&ours, &account, guard).map(drop)
}

/// `false`: something lies in it.
fn remove_empty(above: &OwnedFd, folder: &str, guard: &GuardRef) -> VfsResult<bool> {
    match attempt(guard, || rustix::fs::unlinkat(above, folder, AtFlags::REMOVEDIR))? {
        // Another node may have been quicker.
        Ok(()) | Err(Errno::NOENT) => Ok(true),
        Err(Errno::NOTEMPTY | Errno::EXIST | Errno::BUSY) => Ok(false),
        Err(errno) => Err(fact(errno)),
    }
}

/// Unlinks the files. Never goes into a directory: it is a user's, caught by an exchange, and kept aside.
fn empty(shared: &Shared, folder: OwnedFd, guard: &GuardRef) -> VfsResult<()> {
    each_name(shared, &folder, guard, |name| clear(shared, &folder, name, guard))
}

pub(super) fn each_name(
    shared: &Shared,
    folder: &OwnedFd,
    guard: &GuardRef,
    mut each: impl FnMut(&[u8]) -> VfsResult<()>,
) -> VfsResult<()> {
    shared.keeper.refresh(guard, folder)?;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let listed = guarded(guard, || rustix::fs::openat(folder, c".", flags, Mode::empty()))?;
    let mut names = Dir::new(listed).map_err(fact)?;
    loop {
        guard.check()?;
        let Some(entry) = names.read() else { return Ok(()) };
        let entry = entry.map_err(fact)?;
        let name = entry.file_name().to_bytes();
        if !matches!(name, b"." | b"..") {
            each(name)?;
        }
    }
}

fn clear(shared: &Shared, folder: &OwnedFd, name: &[u8], guard: &GuardRef) -> VfsResult<()> {
    let Some(stat) = look_at(guard, folder, name)? else { return Ok(()) };
    if kind(&stat) == FileKind::Directory {
        return match keep_aside(shared, (folder, name), "a directory was in a fenced staging folder", guard) {
            Err(VfsError::NotFound) => Ok(()),
            other => other,
        };
    }
    match attempt(guard, || rustix::fs::unlinkat(folder, name, AtFlags::empty()))? {
        // A directory exchanged in since, or NFS's name for a file that is open here: the next round sees it.
        Ok(()) | Err(Errno::NOENT | Errno::ISDIR | Errno::PERM | Errno::BUSY) => Ok(()),
        Err(errno) => Err(fact(errno)),
    }
}
