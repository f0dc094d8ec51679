//! Creates a cluster's folders and configuration with `flotilla dev`, then rewrites the addresses for the test network.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;

use super::Options;
use crate::launch::{self, Dev, PROCESS_TIMEOUT};
use crate::net::bridge::{ip, port};
use crate::net::{Network, Place, Plane, wire};

/// The admin token and ports of the cluster that `flotilla dev` created.
pub struct PreparedCluster {
    pub token: String,
    offset: u16,
}

impl PreparedCluster {
    /// Returns the loopback address that `flotilla dev` gave one of a node's listeners. The admin listener keeps this
    /// address even if the others are moved to the test network.
    pub fn listener(&self, plane: Plane, node: Place) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], launch::port(self.offset, plane, node)))
    }
}

/// Runs `flotilla dev` until it is ready, to create the identities, certificates and first records, and stops it.
pub async fn prepare(options: &Options, folder: &Path) -> Result<PreparedCluster> {
    let offset = if options.namespaces { 0 } else { options.port_offset };
    let mut dev = Dev::start(&options.binary, folder, options.nodes, offset, &[]).await?;
    dev.process.signal(Signal::TERM)?;
    let ended = dev.process.wait(PROCESS_TIMEOUT).await?;
    ensure!(ended.success(), "dev was asked to end and ended with {ended}: its nodes may still be there");
    let token = std::fs::read_to_string(folder.join("admin.token"))?.trim().to_owned();
    Ok(PreparedCluster { token, offset })
}

/// Removes the node id from a configuration file, so that the machine can join anew. Returns its data folder.
pub fn forget_identity(file: &Path) -> Result<std::path::PathBuf> {
    let mut config: toml::Table = std::fs::read_to_string(file)?.parse()?;
    let node = config["node"].as_table_mut().context("node")?;
    node.remove("id");
    let data = node["data"].as_str().context("node.data")?.into();
    std::fs::write(file, toml::to_string(&config)?)?;
    Ok(data)
}

/// Configures each node's listeners and peer routes for the test network.
pub fn rewrite(options: &Options, folder: &Path, network: &Network) -> Result<()> {
    for node in 1..=options.nodes {
        let file = folder.join(format!("node{node}/flotilla.toml"));
        let mut config: toml::Table = std::fs::read_to_string(&file)?.parse()?;
        if !options.ftps {
            config.remove("ftp");
        }
        let peers = config["peers"].as_table_mut().context("peers")?;
        if options.namespaces {
            peers.insert("listen".into(), SocketAddr::from((ip(node), port(Plane::Peers))).to_string().into());
        }
        let mut routes = toml::Table::new();
        for other in (1..=options.nodes).filter(|other| *other != node) {
            let door = match network {
                Network::Bridge(_) if options.wires => wire::relay_address(other),
                Network::Bridge(_) => SocketAddr::from((ip(other), port(Plane::Peers))),
                Network::Switch(switch) => switch.peer_relay(node, other),
            };
            routes.insert(other.to_string(), door.to_string().into());
        }
        peers.insert("routes".into(), routes.into());
        if let Some(entries) = options.snapshot_entries {
            let raft = config["raft"].as_table_mut().context("raft")?;
            raft.insert("snapshot_entries".into(), (entries as i64).into());
            raft.insert("keep_entries".into(), (entries as i64 / 4).into());
        }
        config.insert(
            "history".into(),
            toml::Table::from_iter([("strict".into(), options.strict_history.into())]).into(),
        );
        // Exempt the clients from bans: they share one address, and some send wrong passwords on purpose.
        let sftp = config["sftp"].as_table_mut().context("sftp")?;
        let penalties = sftp.entry("penalties").or_insert_with(|| toml::Table::new().into());
        let exempt = vec![toml::Value::from(format!("{}/32", ip(0))), "127.0.0.0/8".into()];
        penalties.as_table_mut().context("sftp.penalties")?.insert("exempt".into(), exempt.into());
        if options.namespaces {
            let listen = config["sftp"]["listen"].as_array_mut().and_then(|all| all.first_mut());
            let listen = listen.and_then(toml::Value::as_table_mut).context("sftp.listen")?;
            listen.insert("address".into(), SocketAddr::from((ip(node), port(Plane::Clients))).to_string().into());
        }
        std::fs::write(&file, toml::to_string(&config)?)?;
    }
    Ok(())
}
