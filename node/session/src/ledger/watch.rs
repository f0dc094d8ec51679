//! Shows books the rows that changed, opens those that are missing and forgets those that are over.

use std::cmp::Ordering;
use std::sync::Arc;

use flotilla_cluster::{Clocks, Lease, SystemClock};
use flotilla_model::{AccountId, Epoch, NodeId};

use super::Inner;
use super::driver::Driver;

/// Runs until the ledger stops.
pub(super) async fn run(inner: Arc<Inner>) {
    loop {
        let touched = std::mem::take(&mut *inner.touched.lock().expect("no panic while locked"));
        if touched.is_empty() {
            tokio::select! {
                () = inner.touch.notified() => continue,
                () = inner.stop.cancelled() => return,
            }
        }
        for account in touched {
            inner.open_unknown_holders(account);
            for book in inner.books_of(account) {
                book.look();
                inner.forget_if_over(&book);
            }
        }
    }
}

impl Inner {
    /// Rows of this process without a book: their sessions have not entered yet, or never will, since their open was applied behind the
    /// end of its lease. They answer recalls and scans too, and once their epoch is over somebody has to say that nothing of it runs.
    fn open_unknown_holders(self: &Arc<Self>, account: AccountId) {
        let Some(lease) = self.cluster.lease() else { return };
        // Read behind the lease, it knows that this process has registered: what an earlier one spent is for a scan to tell.
        let state = self.cluster.state();
        let Some((row, own)) = state.account(account).zip(state.node(lease.node())) else { return };
        for ((_, epoch), holder) in row.holders.iter().filter(|((node, _), _)| *node == lease.node()) {
            let lease = match epoch.cmp(&lease.epoch()) {
                Ordering::Less => Arc::new(ended(lease.node(), *epoch)),
                Ordering::Equal => Arc::clone(&lease),
                // Of a lease that has begun since: its sessions bring it.
                Ordering::Greater => continue,
            };
            if holder.start == own.start && !holder.settled {
                self.open_book(row, &lease, |_| false);
            }
        }
    }

    fn forget_if_over(&self, book: &Arc<Driver>) {
        let mut books = self.books.lock().expect("no panic while locked");
        // Behind the lock, under which sessions enter: an older state may not know the row of one that has come and gone since.
        if book.lock().book().is_over(&self.cluster.state()) {
            books.remove(&book.key);
        }
    }
}

/// A lease that nobody holds any more.
fn ended(node: NodeId, epoch: Epoch) -> Lease {
    let lease = Lease::new(node, epoch, Arc::new(SystemClock), Clocks::default());
    lease.kill();
    lease
}
