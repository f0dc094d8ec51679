//! The handle through which a session charges and credits its account.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use flotilla_book::{EngineKey, Event, QuotaEngine, Spender};
use flotilla_cluster::Lease;
use flotilla_model::{Account, LogIndex};

use super::driver::Driver;
use super::seat::Seat;
use super::{Charge, EnterRefused, Entering, Inner, Measuring};

/// A user's remaining quota, for `statvfs`. A field is `None` if it has no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoomLeft {
    pub bytes: Option<Room>,
    pub files: Option<Room>,
}

/// A limit, and the part of it that is available to this node now. Other nodes' grants count as taken, but may be
/// returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    pub limit: u64,
    pub left: u64,
}

/// A session's handle on its account. End it with [`Self::leave`]. Dropping it also leaves the account, but does not
/// wait for the settlement.
pub struct AccountHandle {
    pub(super) seat: Arc<Seat>,
    /// The value of `Inner::ends` at which all dead epochs were last fenced.
    pub(super) fenced_at: AtomicU64,
}

pub(super) async fn enter(inner: &Arc<Inner>, who: Entering, lease: Arc<Lease>) -> Result<AccountHandle, EnterRefused> {
    let state = inner.cluster.state();
    let row = state.account(who.account).ok_or(EnterRefused::NoAccount(who.account))?;
    let driver = inner.open_book(row, &lease, |key| !inner.take_reserved(who.session, key));
    let driver = driver.ok_or(EnterRefused::NoSession(who.account))?;
    let spender = Spender { username: who.username, incarnation: who.incarnation };
    let seat = Arc::new(Seat { driver, spender, progress: who.progress });
    let handle = AccountHandle { seat, fenced_at: AtomicU64::new(0) };
    inner.touch(who.account);
    if !row.inspected {
        inner.inspect(&handle.seat.driver).await?;
    }
    Ok(handle)
}

impl Inner {
    /// Returns the quota engine for the lease's holder row, and creates it if needed. If `enters` returns `true`, a
    /// session enters under the table's lock, so the engine cannot be removed in between.
    pub(super) fn open_book(
        self: &Arc<Self>,
        row: &Account,
        lease: &Arc<Lease>,
        enters: impl FnOnce(EngineKey) -> bool,
    ) -> Option<Arc<Driver>> {
        let book = QuotaEngine::open(row, lease.node(), lease.epoch())?;
        let enters = enters(book.key());
        let mut books = self.books.lock().expect("no panic while locked");
        let driver = books.entry(book.key()).or_insert_with(|| Driver::new(Arc::clone(self), book, Arc::clone(lease)));
        if enters {
            driver.on(Event::Enter);
        }
        Some(Arc::clone(driver))
    }
}

impl AccountHandle {
    /// Creates an empty charge for an upload or an in-place change.
    pub fn charge(&self) -> Charge {
        Charge::new(Arc::clone(&self.seat))
    }

    /// Begins a capture. Call it before the file is removed or replaced.
    pub fn measuring(&self) -> Measuring {
        Measuring::begin(Arc::clone(&self.seat.driver))
    }

    /// Marks the account for a scan, because some usage is over-counted and cannot be credited.
    pub fn mark(&self) {
        self.seat.driver.on(Event::Mark);
    }

    /// Returns a log index since which only this node has used the account, or `None` if another node uses it. A node
    /// that starts to use it later knows about this one.
    pub fn alone_since(&self) -> Option<LogIndex> {
        let (state, lease) = (self.seat.driver.inner.cluster.state(), &self.seat.driver.lease);
        let own = (lease.node(), lease.epoch());
        let row = state.account(self.seat.driver.key.account)?;
        row.holders.keys().all(|key| *key == own).then_some(row.activity)
    }

    /// Returns the bytes of removed files that are still open on this node. They are freed when the files close.
    pub fn held_bytes(&self) -> i64 {
        self.seat.driver.lock().book().held_back_bytes()
    }

    /// Returns the user's remaining quota, as far as this node knows.
    pub fn room_left(&self) -> RoomLeft {
        let state = self.seat.driver.inner.cluster.state();
        let row = state.account(self.seat.driver.key.account);
        let Some((limits, row)) = self.seat.limits().zip(row) else { return RoomLeft { bytes: None, files: None } };
        let unspent = self.seat.driver.lock().book().spendable(limits);
        let left = (limits.room(state.committed(row)) + unspent).at_least_zero();
        let room =
            |limit: i64, left: i64| (limit != i64::MAX).then_some(Room { limit: limit as u64, left: left as u64 });
        RoomLeft { bytes: room(limits.bytes, left.bytes), files: room(limits.files, left.files) }
    }

    /// Leaves the account, and waits until the log has the session's deltas and credits or the epoch is over.
    ///
    /// Call it after all charges and jobs have ended, and before `CloseSession`.
    pub async fn leave(self) {
        let driver = Arc::clone(&self.seat.driver);
        drop(self);
        let (inner, changes) = (&driver.inner, driver.lock().book().unsettled().changes());
        while inner.cluster.state().epoch_alive(driver.key.node, driver.key.epoch) {
            let changed = driver.changed.notified();
            if driver.lock().book().may_close(changes) {
                return;
            }
            inner.book_is_due(driver.key, true);
            let _ = tokio::time::timeout(inner.config.settle_every, changed).await;
        }
    }
}

impl Drop for AccountHandle {
    fn drop(&mut self) {
        self.seat.driver.on(Event::Leave);
    }
}
