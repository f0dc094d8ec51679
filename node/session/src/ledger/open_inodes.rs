//! Tracks the inodes that are open on this node.
//!
//! Each records the size for which quota is already charged, so that growth in place is charged exactly once. The quota
//! of a removed file is freed only when its last handle closes, because the file takes disk space until then.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use flotilla_model::{AccountId, LogIndex};
use flotilla_vfs::{CreditClaim, FileStat, InodeName};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Mutex as AsyncMutex, MutexGuard as AsyncMutexGuard};

use crate::ledger::{CaptureGuard, HeldCredit};

/// A file that has open handles on this node.
pub(crate) struct OpenInode {
    /// The largest file size for which any node has charged quota. Only a usage scan lowers it, because shrinking a
    /// file in place frees no quota (protocol rule 6.3).
    charged: AtomicU64,
    /// The log index of the account's latest usage scan when the `charged` size was determined.
    known_at: AtomicU64,
    /// Whether this node created the file, and knows of no other node that has extended it.
    own: AtomicBool,
    /// The Raft log index at which this node became the only node using the account, or 0 if another node uses it too.
    /// Recorded at each stat of the file, to detect whether another node may have written since.
    alone_since_at_stat: AtomicU64,
    /// The number of changes to the content that this node has begun.
    changes: AtomicU64,
    growing: AsyncMutex<()>,
    handle_state: Mutex<HandleState>,
}

#[derive(Default)]
struct HandleState {
    handles: usize,
    /// The quota to free when the last handle closes, if the file was removed or replaced.
    held: Option<HeldCredit>,
}

impl OpenInode {
    pub fn charged(&self) -> u64 {
        self.charged.load(Ordering::Acquire)
    }

    /// Records that quota is charged for at least `size` bytes, an observed size of the file. Writers always charge
    /// before they write. Returns the previous charged size.
    pub fn observe_size(&self, size: u64) -> u64 {
        self.charged.fetch_max(size, Ordering::AcqRel)
    }

    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    pub fn count_change(&self) {
        self.changes.fetch_add(1, Ordering::AcqRel);
    }

    /// Records that this node has just created the file.
    pub fn set_created_locally(&self) {
        self.own.store(true, Ordering::Release);
    }

    /// Returns whether the file's charged size was recorded before the usage scan `scan`, which may have counted fewer
    /// bytes.
    pub fn is_stale(&self, scan: LogIndex) -> bool {
        self.known_at.load(Ordering::Acquire) < scan
    }

    /// Returns whether this node removed or replaced the file while it was open. Its quota is then freed when the last
    /// handle closes.
    pub fn is_removed(&self) -> bool {
        self.handle_state.lock().held.is_some()
    }

    /// Takes the lock that a writer holds while it extends the file. The lock keeps other writers from relying on quota
    /// that is charged for bytes not yet written.
    pub async fn lock(&self) -> GrowthLock<'_> {
        let held = self.growing.lock().await;
        GrowthLock { inode: self, _held: held }
    }

    /// Forgets what earlier writers have charged, if only readers have the file open. The file may have left the
    /// account since, and come back smaller.
    fn forget_writers(self: &Arc<Self>, state: &HandleState) {
        // The caller and each handle hold one reference. A writer holds a second one.
        if state.held.is_none() && Arc::strong_count(self) == state.handles + 1 {
            self.charged.store(0, Ordering::Release);
            self.own.store(false, Ordering::Release);
            self.alone_since_at_stat.store(0, Ordering::Release);
        }
    }

    /// Frees all quota charged for the removed file, including that for growth after its removal.
    fn credit(&self, held: HeldCredit) {
        held.release(self.charged(), self.known_at.load(Ordering::Acquire));
    }
}

pub(crate) struct GrowthLock<'a> {
    inode: &'a OpenInode,
    _held: AsyncMutexGuard<'a, ()>,
}

impl GrowthLock<'_> {
    pub fn charged(&self) -> u64 {
        self.inode.charged()
    }

    pub fn set(&self, charged: u64) {
        self.inode.observe_size(charged);
    }

    pub fn is_stale(&self, scan: LogIndex) -> bool {
        self.inode.is_stale(scan)
    }

    pub fn is_own(&self) -> bool {
        self.inode.own.load(Ordering::Acquire)
    }

    /// Returns whether another node may have extended the file since its last stat. `alone_since` is the current result
    /// of `AccountHandle::alone_since`.
    pub fn may_be_longer(&self, alone_since: Option<LogIndex>) -> bool {
        alone_since.is_none_or(|since| since != self.inode.alone_since_at_stat.load(Ordering::Acquire))
    }

    pub fn record_stat(&self, alone_since: Option<LogIndex>) {
        self.inode.alone_since_at_stat.store(alone_since.unwrap_or(0), Ordering::Release);
    }

    /// Raises the file's charged size to the size in `stat`. Returns `true` if another node has extended a file that
    /// this node created, so that both may have charged quota for the same bytes.
    pub fn observe_stat(&self, stat: &FileStat) -> bool {
        // A file that another node has removed is credited by that node, so its size does not count as paid for.
        if stat.links == 0 && !self.inode.is_removed() {
            return false;
        }
        stat.size > self.inode.observe_size(stat.size) && self.inode.own.swap(false, Ordering::AcqRel)
    }

    /// Sets the size at which the file counts towards the quota to its actual `size`. This is needed after the usage
    /// scan `scan`, which counted only the stored bytes.
    pub fn reset_after_scan(&self, size: u64, scan: LogIndex) {
        self.inode.charged.store(size, Ordering::Release);
        self.inode.known_at.store(scan, Ordering::Release);
    }
}

/// One handle on an open inode. Dropping the last one frees the file's quota, if the file was removed meanwhile.
pub(crate) struct InodeHandle(Arc<OpenInode>);

impl InodeHandle {
    pub fn inode(&self) -> &Arc<OpenInode> {
        &self.0
    }

    /// Returns whether this node removed or replaced the file while it was open.
    pub fn is_removed(&self) -> bool {
        self.0.is_removed()
    }
}

impl Drop for InodeHandle {
    fn drop(&mut self) {
        let held = {
            let mut users = self.0.handle_state.lock();
            users.handles -= 1;
            if users.handles == 0 { users.held.take() } else { None }
        };
        if let Some(held) = held {
            self.0.credit(held);
        }
    }
}

/// The account, lease epoch and inode of an open file. The epoch keeps the handles of an ended lease separate, so that
/// quota is never freed under the wrong lease.
type Key = (AccountId, u64, InodeName);

#[derive(Default)]
pub(crate) struct OpenInodes {
    open: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    by_name: HashMap<Key, Weak<OpenInode>>,
    /// The table size at which the entries of closed files are next removed. It is twice the number of entries left
    /// after the last such cleanup.
    sweep_at: usize,
}

impl OpenInodes {
    /// Registers an open handle. Check the file's link count afterwards. If it is zero, the file was removed, and its
    /// quota may have been freed before the handle was registered.
    pub fn enter(&self, account: AccountId, epoch: u64, inode: InodeName) -> InodeHandle {
        let mut table = self.table();
        let known = table.by_name.get(&(account, epoch, inode)).and_then(Weak::upgrade);
        let known = known.unwrap_or_else(|| table.add((account, epoch, inode)));
        let mut state = known.handle_state.lock();
        known.forget_writers(&state);
        state.handles += 1;
        drop(state);
        InodeHandle(known)
    }

    /// Frees the quota of a removed file, now or once its last handle is closed.
    pub fn credit(&self, account: AccountId, epoch: u64, measuring: CaptureGuard, claim: CreditClaim) {
        let known = self.table().by_name.get(&(account, epoch, claim.inode)).and_then(Weak::upgrade);
        let Some(inode) = known else { return measuring.credit(claim) };
        let mut users = inode.handle_state.lock();
        inode.forget_writers(&users);
        let held = measuring.hold(claim);
        if users.handles == 0 {
            drop(users);
            inode.credit(held);
        } else {
            // An inode should be captured only once. Otherwise this drops the earlier credit, which marks the account.
            users.held = Some(held);
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.open.lock()
    }
}

impl Table {
    fn add(&mut self, key: Key) -> Arc<OpenInode> {
        if self.by_name.len() >= self.sweep_at {
            self.by_name.retain(|_, inode| inode.strong_count() > 0);
            self.sweep_at = (2 * self.by_name.len()).max(64);
        }
        let inode = OpenInode {
            charged: AtomicU64::new(0),
            known_at: AtomicU64::new(0),
            own: AtomicBool::new(false),
            alone_since_at_stat: AtomicU64::new(0),
            changes: AtomicU64::new(0),
            growing: AsyncMutex::default(),
            handle_state: Mutex::default(),
        };
        let inode = Arc::new(inode);
        self.by_name.insert(key, Arc::downgrade(&inode));
        inode
    }
}
