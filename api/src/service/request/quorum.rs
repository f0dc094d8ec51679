//! Waits for a quorum before a linearizable read. The wait fails at the request's deadline, or earlier if this node is
//! cut off from the cluster.

use std::time::Duration;

use flotilla_cluster::lease::TTL_MS;
use tokio::time::{Instant, sleep};

use super::request_context;
use crate::error::{ApiError, Code};
use crate::service::Service;

/// How long a request keeps waiting for a quorum after this node's lease has expired. If the process was merely paused,
/// it reaches a quorum again within this time.
const LEASE_GRACE: Duration = Duration::from_millis(500);

impl Service {
    /// Waits until this node's state includes every change that the cluster acknowledged before this call (a read
    /// barrier). Fails if that takes more than `longest`.
    pub(in crate::service) async fn barrier(&self, longest: Duration) -> Result<(), ApiError> {
        if request_context::skips_barriers() {
            return Ok(());
        }
        tokio::select! {
            biased;
            done = self.cluster.barrier(request_context::cap_timeout(longest)) => Ok(done.map(drop)?),
            () = self.wait_isolated() => {
                let text = "no quorum: this node has no lease and has been isolated for several seconds";
                Err(ApiError::new(Code::Unavailable, text))
            }
        }
    }

    /// Completes when this node appears cut off from the cluster, because its lease expired and was not regained within
    /// [`LEASE_GRACE`]. A newly started node gets an additional lease period to obtain its first lease.
    async fn wait_isolated(&self) {
        let first = self.begun + Duration::from_millis(TTL_MS);
        let left = || match self.cluster.lease() {
            Some(lease) => Duration::from_nanos(lease.remaining_ns()),
            None => first.saturating_duration_since(Instant::now()),
        };
        loop {
            sleep(left() + LEASE_GRACE).await;
            if left().is_zero() {
                return;
            }
        }
    }

    /// Returns the time since this node's lease expired, or `None` if it has had no lease since it started.
    pub(in crate::service) fn without_quorum_for(&self) -> Option<Duration> {
        self.cluster.lease().map(|lease| Duration::from_nanos(lease.over_for_ns()))
    }
}
