//! Reconciles quota engines with changed account rows, creates missing engines and removes finished ones.

use std::cmp::Ordering;
use std::sync::Arc;

use flotilla_cluster::{Clocks, Lease, SystemClock};
use flotilla_model::{AccountId, Epoch, NodeId};

use super::Inner;
use super::driver::Driver;

/// Reconciles changed accounts until the ledger stops.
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
            for engine in inner.engines_of(account) {
                engine.reconcile();
                inner.forget_if_over(&engine);
            }
        }
    }
}

impl Inner {
    /// Creates quota engines for this process's holder rows that have none.
    ///
    /// Their sessions have not entered yet, or never will because their open was applied after the lease ended. Such a
    /// row must still answer recalls and scans, and be settled once its epoch is over.
    fn open_unknown_holders(self: &Arc<Self>, account: AccountId) {
        let Some(lease) = self.cluster.lease() else { return };
        // Read the state after the lease, so that it includes this process's registration. Only a scan can count an
        // earlier process's usage.
        let state = self.cluster.state();
        let Some((row, own)) = state.account(account).zip(state.node(lease.node())) else { return };
        for ((_, epoch), holder) in row.holders.iter().filter(|((node, _), _)| *node == lease.node()) {
            let lease = match epoch.cmp(&lease.epoch()) {
                Ordering::Less => Arc::new(ended(lease.node(), *epoch)),
                Ordering::Equal => Arc::clone(&lease),
                // This epoch began after the lease was read. Its sessions will create the engine.
                Ordering::Greater => continue,
            };
            if holder.start == own.start && !holder.settled {
                self.open_engine(row, &lease, |_| false);
            }
        }
    }

    fn forget_if_over(&self, engine: &Arc<Driver>) {
        let mut engines = self.engines.lock().expect("no panic while locked");
        // Read the state under the lock that entering sessions take. An older state may lack the row of a session that
        // has entered and left since.
        if engine.lock().engine().is_finished(&self.cluster.state()) {
            engines.remove(&engine.key);
        }
    }
}

/// Returns a dead lease for an ended epoch.
fn ended(node: NodeId, epoch: Epoch) -> Lease {
    let lease = Lease::new(node, epoch, Arc::new(SystemClock), Clocks::default());
    lease.kill();
    lease
}
