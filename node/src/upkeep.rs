//! A node's periodic maintenance: publishing its addresses and renewing its certificate.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use flotilla_cluster::{Cluster, new_request_id};
use flotilla_model::command::PutNode;
use flotilla_model::{Command, CommandId, NodeId};
use flotilla_raft::pki;

use crate::authority::ClusterAuthority;
use crate::config::Config;
use crate::reload::RunningConfig;

const CHECK_INTERVAL: Duration = Duration::from_secs(30);
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);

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
pub async fn run(authority: Arc<ClusterAuthority>, running: Arc<RunningConfig>, tls: Option<Arc<flotilla_api::Tls>>) {
    let mut every = tokio::time::interval(CHECK_INTERVAL.min(authority.certificate_life / 6));
    loop {
        every.tick().await;
        if let Err(error) = announce(&authority, &running.current()).await {
            tracing::debug!(
                sender = "node",
                error = format!("{error:#}"),
                "the node's addresses are not in the log yet"
            );
        }
        let (own, current, tls) = (Arc::clone(&authority), Arc::clone(&running), tls.clone());
        let renewed = running.apply(move || {
            if renew(&own, &current.current())? { reload_admin_tls(&current.current(), tls.as_deref()) } else { Ok(()) }
        });
        if let Err(error) = renewed.await {
            tracing::error!(
                sender = "node",
                error = format!("{error:#}"),
                "the node's certificate could not be renewed"
            );
        }
    }
}

/// Writes this node's name and addresses to the Raft log if they have changed. The leader then updates Raft's
/// membership.
///
/// Does not wait for this node to catch up with the log, because its peers cannot reach it until they know the new
/// address.
async fn announce(authority: &ClusterAuthority, config: &Config) -> Result<()> {
    let node = authority.handle.node();
    let state = authority.handle.state();
    let Some(row) = state.node(node).filter(|row| !row.leaving) else { return Ok(()) };
    let own = PutNode { node, ..addresses(config) };
    let known = (&row.name, &row.peer_address, &row.admin_address, &row.sftp_address);
    if known == (&own.name, &own.peer_address, &own.admin_address, &own.sftp_address) {
        return Ok(());
    }
    let id = CommandId::Request(new_request_id());
    let submitted = authority.handle.submit(id, &format!("node {node}"), Command::PutNode(own), SUBMIT_TIMEOUT).await?;
    submitted.reply.map_err(anyhow::Error::from).map(|_| ())
}

/// Reloads the admin listener's certificate. This is needed after the node renews its own certificate, which the
/// listener may be using.
fn reload_admin_tls(config: &Config, tls: Option<&flotilla_api::Tls>) -> Result<()> {
    if let (Some(tls), Some(material)) = (tls, crate::admin_tls::load(config)?) {
        tls.replace(&material)?;
    }
    Ok(())
}

/// Renews the certificate if at most a third of its lifetime remains, or if it lacks a required name. Returns whether
/// it did.
fn renew(authority: &ClusterAuthority, config: &Config) -> Result<bool> {
    let current = authority.handle.certificate();
    let left = pki::valid_until(&current)?.duration_since(SystemTime::now()).unwrap_or_default();
    let names = crate::admin_tls::names(config);
    let is_named = names.iter().map(|name| pki::covers_name(&current, name)).collect::<Result<Vec<_>, _>>()?;
    if left > authority.certificate_life / 3 && !is_named.contains(&false) {
        return Ok(false);
    }
    authority.renew_own(&names)?;
    tracing::info!(
        sender = "node",
        left_s = left.as_secs(),
        names = names.join(", "),
        "the node's certificate was renewed"
    );
    Ok(true)
}
