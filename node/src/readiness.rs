//! The readiness check for `/readyz`, which decides whether a balancer may send logins to this node.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use flotilla_api::Readiness;
use flotilla_cluster::lease::TTL_MS;
use flotilla_cluster::{Cluster, floor};
use flotilla_model::StorageName;
use flotilla_session::Core;

/// The minimum time left on the node's lease, its right to serve sessions, for the node to report ready. Less time
/// means that lease renewals are overdue.
const MIN_LEASE_MS: u64 = TTL_MS / 3;
/// The maximum number of unapplied log entries on a ready node.
const MAX_LAG_ENTRIES: u64 = 5_000;

/// Determines whether the node is ready to serve clients. The check must be cheap, because it runs for every health
/// request.
pub struct NodeReadiness {
    pub cluster: Arc<dyn Cluster>,
    pub core: Arc<Core>,
    pub draining: Arc<AtomicBool>,
    /// Whether the SFTP listener accepts connections.
    pub serving: Arc<AtomicBool>,
    /// The storages that take uploads from a peer, but none from this node.
    pub better_elsewhere: Mutex<Vec<StorageName>>,
}

impl NodeReadiness {
    /// Returns a one-line reason why the node is not ready, or `None` if it is ready. The line contains no changing
    /// numbers, so callers can compare lines to detect a new reason.
    pub fn waits_for(&self) -> Option<String> {
        if self.reasons().is_empty() {
            return None;
        }
        let status = self.cluster.status();
        let has_lease = self.cluster.lease().is_some_and(|lease| lease.remaining_ns() / 1_000_000 >= MIN_LEASE_MS);
        let lines: Vec<String> = if self.draining.load(Ordering::Acquire) {
            vec!["draining".to_owned()]
        } else if !status.trouble.is_empty() {
            status.trouble
        } else if !status.caught_up {
            // The two cases look the same, because the last known leader may be gone.
            vec!["waiting for a quorum of the cluster's nodes, or catching up with it".to_owned()]
        } else if status.leader.is_none() || !has_lease {
            vec!["waiting for a quorum of the cluster's nodes".to_owned()]
        } else if let Some(obstacle) = floor::obstacle(&self.cluster.state()) {
            vec![obstacle]
        } else {
            self.storage_reasons()
        };
        Some(if lines.is_empty() { "catching up with the cluster".to_owned() } else { lines.join("; ") })
    }

    fn storage_reasons(&self) -> Vec<String> {
        let better_elsewhere = self.better_elsewhere.lock().unwrap_or_else(PoisonError::into_inner).clone();

        let mut reasons = Vec::new();
        for storage in self.core.storages() {
            let own_problem = if better_elsewhere.contains(&storage.name) { storage.upload_problem } else { None };
            if let Some(problem) = storage.refused.or(own_problem) {
                reasons.push(format!("storage {}: {problem}", storage.name));
            }
        }
        reasons
    }
}

impl Readiness for NodeReadiness {
    fn reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if self.draining.load(Ordering::Acquire) {
            reasons.push("draining".to_owned());
        }
        if !self.serving.load(Ordering::Acquire) {
            reasons.push("does not serve SFTP yet".to_owned());
        }
        let status = self.cluster.status();
        reasons.extend(status.trouble);
        if !status.caught_up {
            reasons.push("has not caught up with the cluster since its start".to_owned());
        }
        if status.last_log_index > status.applied_index + MAX_LAG_ENTRIES {
            reasons.push(format!("lags: applied {} of {}", status.applied_index, status.last_log_index));
        }
        match self.cluster.lease().map(|lease| lease.remaining_ns() / 1_000_000) {
            None => reasons.push("has no lease yet".to_owned()),
            Some(left) if left < MIN_LEASE_MS => reasons.push(format!("lease has {left} ms left: no quorum?")),
            Some(_) => {}
        }
        // A node that is catching up passes through old levels, which are no reason for the operator to act.
        match floor::obstacle(&self.cluster.state()) {
            Some(obstacle) if status.caught_up => reasons.push(obstacle),
            _ => reasons.extend(self.storage_reasons()),
        }
        reasons
    }
}
