//! A session's hold on its account: entering, charging, crediting, leaving.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use flotilla_book::{Book, BookKey, Event, Spender};
use flotilla_cluster::Lease;
use flotilla_model::{Account, LogIndex};

use super::driver::Driver;
use super::seat::Seat;
use super::{Charge, EnterRefused, Entering, Inner, Measuring};

/// What a user may still store, for `statvfs`; `None` where there is no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoomLeft {
    pub bytes: Option<Room>,
    pub files: Option<Room>,
}

/// A limit, and what is free of it for this node now: what others hold may come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    pub limit: u64,
    pub left: u64,
}

/// A session's hold on its account. Leave it; a dropped one leaves by itself, without waiting for its settlement.
pub struct AccountHandle {
    pub(super) seat: Arc<Seat>,
    /// The count of epochs' ends at which everything was fenced.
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
    /// The book of the lease's holder row, made if it is not there. A session `enters` before the book can be forgotten again.
    pub(super) fn open_book(
        self: &Arc<Self>,
        row: &Account,
        lease: &Arc<Lease>,
        enters: impl FnOnce(BookKey) -> bool,
    ) -> Option<Arc<Driver>> {
        let book = Book::open(row, lease.node(), lease.epoch())?;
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
    /// A charge for one upload, or for an in-place handle.
    pub fn charge(&self) -> Charge {
        Charge::new(Arc::clone(&self.seat))
    }

    /// Call before a file is caught.
    pub fn measuring(&self) -> Measuring {
        Measuring::begin(Arc::clone(&self.seat.driver))
    }

    /// Something is over-counted that cannot be credited: a scan is wanted.
    pub fn mark(&self) {
        self.seat.driver.on(Event::Mark);
    }

    /// Since when no other node uses the account, at the latest; `None`: one does. A node that begins to use it later knows of this one.
    pub fn alone_since(&self) -> Option<LogIndex> {
        let (state, lease) = (self.seat.driver.inner.cluster.state(), &self.seat.driver.lease);
        let own = (lease.node(), lease.epoch());
        let row = state.account(self.seat.driver.key.account)?;
        row.holders.keys().all(|key| *key == own).then_some(row.activity)
    }

    /// Bytes of removed files that are open here still: not free before they are closed.
    pub fn held_bytes(&self) -> i64 {
        self.seat.driver.lock().book().held_back_bytes()
    }

    /// What is left for this user, as far as this node knows.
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

    /// Ends the session's use: all charges have ended and all jobs returned. Returns once the log has its deltas and credits,
    /// or its epoch is over. Then comes `CloseSession`.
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
