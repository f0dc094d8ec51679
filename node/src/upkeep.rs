//! A node's periodic maintenance: publishing its addresses and renewing its certificate.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use flotilla_cluster::{Cluster, new_request_id};
use flotilla_model::command::PutNode;
use flotilla_model::{Command, CommandId, NodeId};
use flotilla_raft::pki;

use crate::config::Config;
use crate::desk::NodeDesk;
use crate::reload::Running;

const LOOK: Duration = Duration::from_secs(30);
const WITHIN: Duration = Duration::from_secs(10);

/// Builds a [`PutNode`] from the configured name and addresses. The caller sets the node id.
pub fn addresses(config: &Config) -> PutNode {
    let sftp = config.sftp.listen.first().map(|listen| listen.address.to_string()).unwrap_or_default();
    PutNode {
        node: NodeId(0),
        name: crate::init::node_name(config),
        public_key: Vec::new(),
        peer_address: config.peers.address(),
        admin_address: config.admin.listen.to_string(),
        sftp_address: sftp,
    }
}

/// Runs the maintenance loop until the task is aborted.
pub async fn run(desk: Arc<NodeDesk>, running: Arc<Running>, tls: Option<Arc<flotilla_api::Tls>>) {
    let mut every = tokio::time::interval(LOOK.min(desk.certificate_life / 6));
    loop {
        every.tick().await;
        if let Err(error) = announce(&desk, &running.now()).await {
            tracing::debug!(
                sender = "node",
                error = format!("{error:#}"),
                "the node's addresses are not in the log yet"
            );
        }
        let (own, shown, tls) = (Arc::clone(&desk), Arc::clone(&running), tls.clone());
        let renewed = running
            .apply(move || if renew(&own, &shown.now())? { show_admin(&shown.now(), tls.as_deref()) } else { Ok(()) });
        if let Err(error) = renewed.await {
            tracing::error!(
                sender = "node",
                error = format!("{error:#}"),
                "the node's certificate could not be renewed"
            );
        }
    }
}

/// Submits changed addresses, which the leader then passes to Raft. Does not wait for this node to catch up, because
/// its peers need the new address to reach it.
async fn announce(desk: &NodeDesk, config: &Config) -> Result<()> {
    let node = desk.handle.node();
    let state = desk.handle.state();
    let Some(row) = state.node(node).filter(|row| !row.leaving) else { return Ok(()) };
    let own = PutNode { node, ..addresses(config) };
    let known = (&row.name, &row.peer_address, &row.admin_address, &row.sftp_address);
    if known == (&own.name, &own.peer_address, &own.admin_address, &own.sftp_address) {
        return Ok(());
    }
    let id = CommandId::Request(new_request_id());
    let submitted = desk.handle.submit(id, &format!("node {node}"), Command::PutNode(own), WITHIN).await?;
    submitted.reply.map_err(anyhow::Error::from).map(|_| ())
}

/// Reloads the admin listener's certificate from the current configuration, since it may be the renewed one.
fn show_admin(config: &Config, tls: Option<&flotilla_api::Tls>) -> Result<()> {
    if let (Some(tls), Some(material)) = (tls, crate::admin_tls::load(config)?) {
        tls.replace(&material)?;
    }
    Ok(())
}

/// Renews the certificate if at most a third of its lifetime remains, or if it lacks a required name. Returns whether
/// it did.
fn renew(desk: &NodeDesk, config: &Config) -> Result<bool> {
    let shown = desk.handle.certificate();
    let left = pki::valid_until(&shown)?.duration_since(SystemTime::now()).unwrap_or_default();
    let names = crate::admin_tls::names(config);
    let is_named = names.iter().map(|name| pki::covers_name(&shown, name)).collect::<Result<Vec<_>, _>>()?;
    if left > desk.certificate_life / 3 && !is_named.contains(&false) {
        return Ok(false);
    }
    desk.renew_own(&names)?;
    tracing::info!(
        sender = "node",
        left_s = left.as_secs(),
        names = names.join(", "),
        "the node's certificate was renewed"
    );
    Ok(true)
}
