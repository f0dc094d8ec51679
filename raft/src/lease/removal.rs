//! Ends the lease of a node that learns of its removal from a peer (protocol rule 1.5).

use std::sync::Arc;

use crate::net::HelloContext;
use crate::shared::Shared;

/// Kills the lease whenever a peer refuses this node as removed. Peers may disconnect it before it has applied its
/// removal, so its own log may never show that.
pub async fn end_when_removed(shared: Arc<Shared>, us: Arc<HelloContext>) {
    let (mut refusals, mut leases) = (us.refused.subscribe(), shared.lease.subscribe());
    loop {
        if let Some(lease) = leases.borrow_and_update().as_ref().filter(|_| us.removal().is_some()) {
            if !lease.is_dead() {
                tracing::warn!(event = "lease_lost", epoch = lease.epoch().0, reason = "removed from the cluster");
            }
            lease.kill();
        }
        // Both senders live as long as this task holds them.
        let _ = tokio::select! {
            changed = refusals.changed() => changed,
            changed = leases.changed() => changed,
        };
    }
}
