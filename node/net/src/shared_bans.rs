//! Writes this node's bans into the log, so that they hold on all nodes.

use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_model::command::BanCommand;
use flotilla_model::{Command, CommandId};

use crate::penalties::Penalties;

/// The least time between two commands. It bounds what a flood of failed logins costs the log.
const INTERVAL: Duration = Duration::from_secs(1);
const DEADLINE: Duration = Duration::from_secs(5);

/// Runs until dropped. A ban that cannot be shared yet holds on this node, and is retried until it ends.
pub(crate) async fn run(cluster: &dyn Cluster, penalties: &Penalties) {
    loop {
        penalties.wait_for_unshared().await;
        share(cluster, penalties).await;
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn share(cluster: &dyn Cluster, penalties: &Penalties) {
    let (node, sources) = (cluster.node(), penalties.take_unshared(BanCommand::MAX_SHARED));
    if sources.is_empty() {
        return;
    }
    let command = Command::Ban(BanCommand::Share { node, sources: sources.clone() });
    if let Err(error) = cluster.submit(CommandId::Unnumbered, &format!("node {node}"), command, DEADLINE).await {
        tracing::debug!(%error, "bans not shared yet");
        sources.iter().for_each(|source| penalties.share(source.address));
    }
}
