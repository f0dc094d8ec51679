//! The task that updates quota engines when their accounts change in the replicated state. It also creates missing
//! engines and removes finished ones.

use std::cmp::Ordering;
use std::sync::Arc;

use flotilla_cluster::{Clocks, Lease, SystemClock};
use flotilla_model::{AccountId, Epoch, NodeId};

use super::Inner;
use super::driver::Driver;

/// Updates the quota engines of changed accounts until the ledger stops.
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
    /// Creates any missing quota engines for the account. This process needs one engine for each of its leases under
    /// which the replicated state shows it using the account.
    ///
    /// An engine is missing if a login is still in progress, or was applied after its lease ended. The engine is still
    /// needed to answer scans, to return unused quota on request, and to send the lease's final usage report.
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

/// Returns an already expired `Lease` that stands for the node's earlier lease `epoch`.
fn ended(node: NodeId, epoch: Epoch) -> Lease {
    let lease = Lease::new(node, epoch, Arc::new(SystemClock), Clocks::default());
    lease.kill();
    lease
}
