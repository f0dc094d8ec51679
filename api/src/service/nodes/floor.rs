//! Raises the cluster's feature level, and refuses most requests while that level is below the floor.

use std::time::Duration;

use flotilla_cluster::floor;
use flotilla_model::level::FEATURE_LEVEL;
use flotilla_model::{Command, CommandId, NodeId, State};
use tokio::time::timeout;

use crate::error::{ApiError, Code};
use crate::service::{DEADLINE, Service};

/// How long a request waits for a rise of the level. A new cluster or an upgraded one needs a moment for it.
const RISE_TIMEOUT: Duration = Duration::from_secs(2);

impl Service {
    /// Raises the cluster's feature level whenever all members support a higher one. Returns once the cluster has the
    /// highest level that this program supports.
    pub(crate) async fn raise_feature_level(&self) {
        let mut applied = self.cluster.applied();
        loop {
            applied.borrow_and_update();
            let state = self.local_state();
            if state.feature_level() >= FEATURE_LEVEL {
                return;
            }

            let known = state.nodes().map(|row| row.known_level()).min().unwrap_or_default().min(FEATURE_LEVEL);
            if state.feature_level() < known {
                let actor = format!("node {}", self.cluster.node());
                let command = Command::RaiseFeatureLevel(known);
                if let Err(error) = self.cluster.submit(CommandId::Unnumbered, &actor, command, DEADLINE).await {
                    tracing::debug!(sender = "api", %error, "the feature level is not raised yet");
                }
            }

            if applied.changed().await.is_err() {
                return;
            }
        }
    }

    /// Fails with the operator's next step while the cluster is below the floor.
    pub(crate) async fn require_floor(&self) -> Result<(), ApiError> {
        if !self.local_state().is_below_floor() {
            return Ok(());
        }

        // A starting node passes through old levels. Without the barrier it would ask for an upgrade that is long done.
        self.barrier(DEADLINE).await?;
        let _ = timeout(RISE_TIMEOUT, floor::reached(&*self.cluster)).await;

        match floor::obstacle(&self.local_state()) {
            Some(obstacle) => Err(ApiError::new(Code::Unavailable, obstacle)),
            None => Ok(()),
        }
    }
}

/// Refuses the removal of `node` while another member runs a release that could not read the removal's log entry.
pub(super) fn check_removal(state: &State, node: NodeId) -> Result<(), ApiError> {
    let Some(old) = floor::old_members(state).find(|member| member.alive && member.id != node) else { return Ok(()) };

    let text = format!(
        "node {} ({}) still runs {}: upgrade it first, or stop it and wait 10 s",
        old.id,
        old.name,
        old.program()
    );
    Err(ApiError::new(Code::Conflict, text))
}

#[cfg(test)]
mod tests {
    use flotilla_cluster::{Cluster, LocalCluster};
    use flotilla_model::command::RegisterNode;

    use super::*;

    #[test]
    fn a_living_old_member_delays_every_removal_but_its_own() {
        let cluster = LocalCluster::start();
        let old = cluster.state().nodes().next().unwrap().clone();
        let version = "0.4.0+level.15".into();
        let register = RegisterNode { node: old.id, store: 1, start: 9, nonce: 1, replaces: old.last_epoch, version };
        cluster.apply(Command::RegisterNode(register)).reply.unwrap();

        let refusal = check_removal(&cluster.state(), NodeId(2)).unwrap_err();

        assert_eq!(refusal.message, "node 1 (node1) still runs 0.4.0: upgrade it first, or stop it and wait 10 s");
        assert!(check_removal(&cluster.state(), old.id).is_ok());
    }
}
