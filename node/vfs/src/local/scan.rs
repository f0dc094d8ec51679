//! Counts the usage of a root and its staging folders (protocol rules 7.2 and 7.3).

use std::os::fd::OwnedFd;

use crate::{GuardRef, Usage, UsageInUse, VfsResult};

use super::internal_dir::enter;
use super::open_root::find_root;
use super::system::{identity, stat_of};
use super::walk::{Counter, walk};
use super::{Shared, deliveries, parts};

/// How many inodes a scan remembers while sessions may be moving files, to count each only once. Further files may be
/// counted twice.
const MAX_TRACKED_INODES: usize = 1 << 18;

/// Counts the usage of an account that has no sessions. Runs `syncfs` first, because a power cut could otherwise
/// restore a removed file that the scan did not count.
pub(super) fn scan(shared: &Shared, path: &str, account: u64, guard: &GuardRef) -> VfsResult<Usage> {
    shared.sync_file_system(guard)?;
    let mut counter = Counter::new(shared.counted, 0);
    walk_staging(shared, account, &mut counter, guard)?;
    walk_stored(shared, account, &mut counter, guard)?;
    walk_tree(shared, path, &mut counter, guard)?;
    tracing::debug!(storage = shared.name, account, path, usage = ?counter.usage, "scanned");
    Ok(counter.usage)
}

/// Counts an account's usage while sessions may be changing files. Walks the staging folders again at the end, to find
/// removed files that were moved there during the scan.
pub(super) fn scan_in_use(shared: &Shared, path: &str, account: u64, guard: &GuardRef) -> VfsResult<UsageInUse> {
    shared.sync_file_system(guard)?;
    let mut counter = Counter::new(shared.counted, MAX_TRACKED_INODES);
    counter.count_apart(true);
    walk_staging(shared, account, &mut counter, guard)?;
    counter.count_apart(false);
    walk_stored(shared, account, &mut counter, guard)?;
    walk_tree(shared, path, &mut counter, guard)?;
    counter.count_apart(true);
    walk_staging(shared, account, &mut counter, guard)?;
    let usage = UsageInUse { all: counter.usage, staged: counter.apart };
    tracing::debug!(storage = shared.name, account, path, ?usage, "scanned in use");
    Ok(usage)
}

fn walk_staging(shared: &Shared, account: u64, counter: &mut Counter, guard: &GuardRef) -> VfsResult<()> {
    let mut stored = Vec::new();
    for folder in stored_folders(shared, account, guard)? {
        stored.push(identity(&stat_of(guard, folder)?));
    }

    match enter(shared.fs_kind, guard, shared.internal_dir(guard)?, &account.to_string())? {
        Some(staging) => walk(shared.fs_kind, staging, &stored, counter, guard),
        None => Ok(()),
    }
}

/// Returns the account's folders of interrupted uploads and of hidden copies. These use quota as finished files do.
fn stored_folders(shared: &Shared, account: u64, guard: &GuardRef) -> VfsResult<Vec<OwnedFd>> {
    let folders = [parts::folder(shared, account, guard)?, deliveries::folder(shared, account, guard)?];
    Ok(folders.into_iter().flatten().collect())
}

/// Comes before the tree, so that a scan finds a hidden copy that gets its name meanwhile.
fn walk_stored(shared: &Shared, account: u64, counter: &mut Counter, guard: &GuardRef) -> VfsResult<()> {
    for folder in stored_folders(shared, account, guard)? {
        walk(shared.fs_kind, folder, &[], counter, guard)?;
    }
    Ok(())
}

fn walk_tree(shared: &Shared, path: &str, counter: &mut Counter, guard: &GuardRef) -> VfsResult<()> {
    let hidden = match path {
        "" => Some(identity(&stat_of(guard, &shared.internal_dir(guard)?)?)),
        _ => None,
    };
    match find_root(shared, path, guard)? {
        Some(root) => walk(shared.fs_kind, root, hidden.as_slice(), counter, guard),
        None => Ok(()),
    }
}
