//! Proposes the commands that pass a change of a group on to its members (protocol rule 18.2).

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{Command, CommandId, Name};

use crate::{Cluster, SubmitError};

const SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Returns once all members have the group's latest change. Several nodes may call this at once.
pub async fn update_members(cluster: &dyn Cluster, group: &Name, actor: &str) -> Result<(), SubmitError> {
    while cluster.state().group_update(group).is_some() {
        cluster.submit(CommandId::Unnumbered, actor, Command::UpdateMembers(group.clone()), SUBMIT_TIMEOUT).await?;
    }
    Ok(())
}

/// Finishes the updates while this node leads, because the request that began one may be gone. Never returns.
pub async fn finish_updates(cluster: Arc<dyn Cluster>) {
    loop {
        let next = cluster.state().group_updates().next().cloned();
        match next.filter(|_| cluster.status().leader == Some(cluster.node())) {
            Some(update) if update_members(&*cluster, &update.group, "leader").await.is_ok() => {}
            _ => tokio::time::sleep(CHECK_INTERVAL).await,
        }
    }
}
