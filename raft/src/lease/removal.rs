//! Ends the lease of a node that hears of its removal from a peer (`docs/protocol.md` 1.5).

use std::sync::Arc;

use crate::net::Introduction;
use crate::shared::Shared;

/// The others may shut this node out before it has applied its removal. Its log never tells it then.
pub async fn end_when_removed(shared: Arc<Shared>, us: Arc<Introduction>) {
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
