//! Builds the Raft configuration from the node's settings and its data folder.

use std::sync::Arc;

use anyhow::{Result, bail};
use flotilla_model::NodeId;

use crate::config::{Config, ConfigArgs};
use crate::identity::{Identity, Member};
use crate::upkeep;

pub fn raft_config(config: &Config, identity: &Identity) -> Result<flotilla_raft::Config> {
    let member = &identity.member;
    let id = NodeId(member.node);
    let data = config.node.data.clone();
    let mut raft = flotilla_raft::Config::new(id, &member.cluster_id, data, config.peers.listen);
    if member.founder {
        let own = upkeep::addresses(config);
        let public_key = flotilla_raft::pki::public_key(&identity.key_pem)?;
        let (name, peer, admin, sftp) = (own.name, own.peer_address, own.admin_address, own.sftp_address);
        raft.peers.insert(id, flotilla_raft::PeerAddress { name, peer, admin, sftp, public_key });
    }
    let routes = routes(config);
    raft.route = Arc::new(move |node, address| routes.get(&node).map_or(address, String::as_str).to_owned());
    raft.bootstrap = member.founder;
    raft.roster = member.roster.clone();
    raft.voucher = member.voucher.clone();
    raft.ca_pem = identity.ca_pem.clone();
    raft.certificate_pem = identity.certificate_pem.clone();
    raft.key_pem = identity.key_pem.clone();
    raft.version = env!("CARGO_PKG_VERSION").to_owned();
    raft.store = config.raft.store;
    raft.snapshot_entries = config.raft.snapshot_entries;
    raft.snapshot_bytes = config.raft.snapshot_bytes;
    raft.keep_entries = config.raft.keep_entries;
    raft.strict_history = config.history.strict;
    Ok(raft)
}

fn routes(config: &Config) -> std::collections::BTreeMap<NodeId, String> {
    let route = |(id, address): (&String, &String)| Some((NodeId(id.parse().ok()?), address.clone()));
    config.peers.routes.iter().filter_map(route).collect()
}

/// Checks that the data folder belongs to the cluster and the node that the configuration names.
pub(super) fn check_pins(config: &Config, member: &Member) -> Result<()> {
    let data = config.node.data.display();
    if let Some(cluster) = config.peers.cluster_id.as_ref().filter(|cluster| **cluster != member.cluster_id) {
        bail!(
            "peers.cluster_id = {cluster}, but the data folder {data} belongs to cluster {}: \
             give the right folder, or the right cluster",
            member.cluster_id
        );
    }
    if let Some(id) = config.node.id.filter(|id| *id != member.node) {
        bail!("node.id = {id}, but the data folder {data} is that of node {}", member.node);
    }
    Ok(())
}

/// Runs `cluster recover`, which turns a surviving node into a cluster of one.
pub fn recover(config: &std::path::Path) -> Result<flotilla_raft::RecoveryReport> {
    let config = ConfigArgs::of(config).load()?.config;
    crate::owner::block_on(&config.node.data, async {
        let identity = Identity::open(&config.node.data)?;
        check_pins(&config, &identity.member)?;
        Ok(flotilla_raft::recover(&raft_config(&config, &identity)?).await?)
    })
}
