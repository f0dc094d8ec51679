//! A node's periodic maintenance: publishing its addresses and renewing its certificate.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use flotilla_cluster::{Cluster, new_request_id};
use flotilla_model::command::PutNode;
use flotilla_model::{Command, CommandId, NodeId};
use flotilla_raft::pki;
use tokio::time::sleep;

use crate::authority::ClusterAuthority;
use crate::config::Config;
use crate::reload::RunningConfig;

const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between two checks of the certificate. It is short, because a corrected clock can make it invalid at once.
const CERTIFICATE_INTERVAL: Duration = Duration::from_secs(2);
/// The pause after a renewal that failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);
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

/// Runs the maintenance loops until the task is aborted. They are separate, because an announcement waits for a quorum,
/// and the quorum may wait for a renewal.
pub async fn run(authority: Arc<ClusterAuthority>, running: Arc<RunningConfig>, tls: Option<Arc<flotilla_api::Tls>>) {
    tokio::join!(keep_announced(&authority, &running), keep_renewed(&authority, &running, tls));
}

async fn keep_announced(authority: &ClusterAuthority, running: &RunningConfig) {
    loop {
        if let Err(error) = announce(authority, &running.current()).await {
            tracing::debug!(
                sender = "node",
                error = format!("{error:#}"),
                "the node's addresses are not in the log yet"
            );
        }
        if let Err(error) = list_join_secret(authority).await {
            tracing::debug!(sender = "node", error = format!("{error:#}"), "the join secret is not in the log yet");
        }
        sleep(ANNOUNCE_INTERVAL).await;
    }
}

async fn keep_renewed(
    authority: &Arc<ClusterAuthority>,
    running: &Arc<RunningConfig>,
    tls: Option<Arc<flotilla_api::Tls>>,
) {
    loop {
        let (own, current, tls) = (Arc::clone(authority), Arc::clone(running), tls.clone());
        let renewed = running.apply(move || {
            if renew(&own, &current.current())? { reload_admin_tls(&current.current(), tls.as_deref()) } else { Ok(()) }
        });
        if let Err(error) = renewed.await {
            tracing::error!(
                sender = "node",
                error = format!("{error:#}"),
                "the node's certificate could not be renewed"
            );
            sleep(FAILURE_PAUSE).await;
        }
        sleep(CERTIFICATE_INTERVAL).await;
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
    submit(authority, Command::PutNode(own)).await
}

async fn list_join_secret(authority: &ClusterAuthority) -> Result<()> {
    match authority.secret_listing().await? {
        Some(listing) => submit(authority, listing).await,
        None => Ok(()),
    }
}

async fn submit(authority: &ClusterAuthority, command: Command) -> Result<()> {
    let id = CommandId::Request(new_request_id());
    let actor = format!("node {}", authority.handle.node());
    let submitted = authority.handle.submit(id, &actor, command, SUBMIT_TIMEOUT).await?;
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

/// Renews the certificate if at most a third of its lifetime remains, if it is not valid yet, or if it lacks a required
/// name. Returns whether it did.
///
/// A certificate is not valid yet if it was issued while the clock was ahead.
fn renew(authority: &ClusterAuthority, config: &Config) -> Result<bool> {
    let current = authority.handle.certificate();
    let (validity, now) = (pki::validity(&current)?, SystemTime::now());
    let left = validity.end.duration_since(now).unwrap_or_default();
    let names = crate::admin_tls::names(config);
    let is_named = names.iter().map(|name| pki::covers_name(&current, name)).collect::<Result<Vec<_>, _>>()?;
    if validity.contains(&now) && left > authority.certificate_life / 3 && !is_named.contains(&false) {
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
