//! Ends the lease of a node that learns of its removal from a peer (protocol rule 1.5).

use std::sync::Arc;

use crate::net::HelloContext;
use crate::shared::Shared;

/// Ends this node's lease whenever a peer reports that the node was removed from the cluster.
///
/// The node may never learn of its removal from the Raft log, because its peers may disconnect it first.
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
