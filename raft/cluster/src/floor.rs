//! Keeps a node from serving until the cluster has the feature level [`FLOOR`] (protocol rule 28.1).
//!
//! Below that level, apply follows the rules of older releases. No code outside the model knows those rules.

use std::sync::Arc;

use flotilla_model::level::FLOOR;
use flotilla_model::{Node, State};

use crate::Cluster;

/// Waits until this node's state has reached the floor. The level never falls, so it then stays there.
pub async fn reached(cluster: &dyn Cluster) {
    let mut applied = cluster.applied();

    while cluster.state().is_below_floor() {
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Runs `task` once the floor is reached.
pub async fn then(cluster: Arc<dyn Cluster>, task: impl Future<Output = ()>) {
    reached(&*cluster).await;
    task.await;
}

/// Returns the members that keep the cluster below the floor.
pub fn old_members(state: &State) -> impl Iterator<Item = &Arc<Node>> {
    state.nodes().filter(|node| !node.leaving && node.known_level() < FLOOR)
}

/// Tells the operator why no node of this release serves, and what to do. Returns `None` from the floor on.
pub fn obstacle(state: &State) -> Option<String> {
    if !state.is_below_floor() {
        return None;
    }

    let cause =
        format!("this release serves from feature level {FLOOR} on, and the cluster has {}", state.feature_level());
    let members = Vec::from_iter(old_members(state).map(|node| describe(node)));
    if members.is_empty() {
        return Some(format!("{cause}: the level is about to rise"));
    }

    Some(format!(
        "{cause}. Install and start this release on {}. Do all at once, because no node may serve until the last has started. \
         Remove a node that is lost for good: `flotilla cluster remove ID`",
        members.join(", ")
    ))
}

fn describe(node: &Node) -> String {
    let program = if node.version.is_empty() { "never started" } else { node.program() };
    format!("node {} ({}, {program})", node.id, node.name)
}
