//! A background task that ends sessions when the node's lease is over or their user's time has ended.
//!
//! Each storage call and socket write also checks the lease by itself (protocol rule 2.3).

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Cluster;

use crate::core::registry::Registry;
use crate::rules::{LocalTime, TimeZone};

/// The maximum sleep between two checks of the lease. One long sleep is not enough, because renewals move the lease's
/// deadline and the timer may stop for a while.
const MAX_CHECK_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn run(cluster: Arc<dyn Cluster>, registry: Arc<Registry>, zone: TimeZone) {
    let mut changes = cluster.lease_changes();
    loop {
        let lease = changes.borrow_and_update().clone();
        let left = lease.as_ref().map_or(0, |lease| lease.remaining_ns());
        let ended = registry.end_without_lease();
        registry.end_expired(&cluster.state(), LocalTime::now(&zone));
        if ended > 0 {
            tracing::error!(sender = "lease", sessions = ended, "lease lost: sessions ended");
        }
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("lease-timer-only") {
            if changes.changed().await.is_err() {
                return;
            }
            continue;
        }
        let wait = if left > 0 { Duration::from_nanos(left).min(MAX_CHECK_INTERVAL) } else { MAX_CHECK_INTERVAL };
        if let Ok(Err(_)) = tokio::time::timeout(wait, changes.changed()).await {
            return;
        }
    }
}
