//! Finds the storages that take uploads from a peer, but none from this node. The balancer must then avoid this node.
//!
//! This node then fails `/readyz` within about 15 s.
//!
//! If no node can write, all stay ready, so that downloads and removals go on.

use std::sync::{PoisonError, Weak};
use std::time::Duration;

use flotilla_api::clock::wall_ms;
use flotilla_cluster::report::NodeReport;
use flotilla_model::StorageName;

use crate::readiness::NodeReadiness;

/// This exceeds the interval at which a peer checks its storages.
const POLL_INTERVAL: Duration = Duration::from_secs(4);
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until the node stops. A storage counts after two polls, because a peer may be about to notice the problem too.
pub async fn watch(node: Weak<NodeReadiness>) {
    let mut before = Vec::new();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Some(node) = node.upgrade() else { return };

        let found = better_elsewhere(&node).await;
        before.retain(|name| found.contains(name));
        *node.better_elsewhere.lock().unwrap_or_else(PoisonError::into_inner) = before;
        before = found;
    }
}

async fn better_elsewhere(node: &NodeReadiness) -> Vec<StorageName> {
    let unwritable = node.core.storages().into_iter().filter(|storage| storage.upload_problem.is_some());
    let mut names = Vec::from_iter(unwritable.map(|storage| storage.name));
    let state = node.cluster.state();

    if names.is_empty() {
        return Vec::new();
    }

    let mut reports = Vec::new();
    for peer in state.nodes().filter(|peer| peer.alive && peer.id != node.cluster.node()) {
        reports.extend(node.cluster.report(peer.id, wall_ms(), REPORT_TIMEOUT).await);
    }

    names.retain(|name| reports.iter().any(|report| takes_uploads(report, name)));
    names
}

fn takes_uploads(peer: &NodeReport, name: &StorageName) -> bool {
    let has_storage = peer.health.storages.iter().any(|storage| storage.name == name.as_str());
    has_storage && peer.health.unready.is_empty() && peer.upload_problems.is_empty()
}
