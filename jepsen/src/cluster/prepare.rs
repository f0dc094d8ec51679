//! Folders and configuration of a cluster: made by `flotilla dev`, then given the lab's addresses.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;

use super::Options;
use crate::launch::{self, Dev, PATIENCE};
use crate::net::bridge::{ip, port};
use crate::net::{Network, Place, Plane, wire};

/// What `dev` made.
pub struct Prepared {
    pub token: String,
    offset: u16,
}

impl Prepared {
    /// Where a node's listener stands after `dev`; the admin listener stays there.
    pub fn listener(&self, plane: Plane, node: Place) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], launch::port(self.offset, plane, node)))
    }
}

/// Runs `dev` until it is ready, so that identities, certificates and the first records exist, and ends it.
pub async fn prepare(options: &Options, folder: &Path) -> Result<Prepared> {
    let offset = if options.namespaces { 0 } else { options.port_offset };
    let mut dev = Dev::start(&options.binary, folder, options.nodes, offset, &[]).await?;
    dev.process.signal(Signal::TERM)?;
    let ended = dev.process.wait(PATIENCE).await?;
    ensure!(ended.success(), "dev was asked to end and ended with {ended}: its nodes may still be there");
    let token = std::fs::read_to_string(folder.join("admin.token"))?.trim().to_owned();
    Ok(Prepared { token, offset })
}

/// The machine's configuration names no node any more, so that it can join as another; its data folder.
pub fn forget_identity(file: &Path) -> Result<std::path::PathBuf> {
    let mut config: toml::Table = std::fs::read_to_string(file)?.parse()?;
    let node = config["node"].as_table_mut().context("node")?;
    node.remove("id");
    let data = node["data"].as_str().context("node.data")?.into();
    std::fs::write(file, toml::to_string(&config)?)?;
    Ok(data)
}

/// Gives each node the lab's addresses: its own listeners, and its own way to each peer.
pub fn rewrite(options: &Options, folder: &Path, network: &Network) -> Result<()> {
    for node in 1..=options.nodes {
        let file = folder.join(format!("node{node}/flotilla.toml"));
        let mut config: toml::Table = std::fs::read_to_string(&file)?.parse()?;
        let peers = config["peers"].as_table_mut().context("peers")?;
        if options.namespaces {
            peers.insert("listen".into(), SocketAddr::from((ip(node), port(Plane::Peers))).to_string().into());
        }
        let mut routes = toml::Table::new();
        for other in (1..=options.nodes).filter(|other| *other != node) {
            let door = match network {
                Network::Bridge(_) if options.wires => wire::door(other),
                Network::Bridge(_) => SocketAddr::from((ip(other), port(Plane::Peers))),
                Network::Switch(switch) => switch.peer_door(node, other),
            };
            routes.insert(other.to_string(), door.to_string().into());
        }
        peers.insert("routes".into(), routes.into());
        if let Some(entries) = options.snapshot_entries {
            let raft = config["raft"].as_table_mut().context("raft")?;
            raft.insert("snapshot_entries".into(), (entries as i64).into());
            raft.insert("keep_entries".into(), (entries as i64 / 4).into());
        }
        // All clients come from one address, and some give wrong passwords on purpose: who is refused for that is another's test.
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
