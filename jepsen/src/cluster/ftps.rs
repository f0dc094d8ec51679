//! Gives each node of a fault run an FTPS server, and routes the clients to it through the test network.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Result, ensure};

use super::Options;
use crate::certificate::Certificate;
use crate::client::ftps::Endpoint;
use crate::net::bridge::{FTP_PORTS, ip};
use crate::net::{Network, Place};

/// The number of a node's FTP ports. The first is for control connections, and the others are passive ports.
const PORTS_PER_NODE: u16 = 11;

/// Replaces each node's `[ftp]` section, and returns the servers in the nodes' order. A run without FTPS has none.
pub async fn configure(
    options: &Options,
    certificate: &Certificate,
    folder: &Path,
    network: &mut Network,
) -> Result<Vec<Endpoint>> {
    if !options.ftps {
        return Ok(Vec::new());
    }
    let mut endpoints = Vec::new();
    for node in 1..=options.nodes {
        let address = address(options, node, PORTS_PER_NODE * node as u16);
        let passive = address.port() + 1..=address.port() + PORTS_PER_NODE - 1;
        // All clients share one address. Without reuse, a delayed data connection could serve another session.
        let section = certificate.ftp_section(address, passive.clone(), true);
        replace_section(&folder.join(format!("node{node}/flotilla.toml")), section)?;
        let mut data = BTreeMap::new();
        for port in passive {
            data.insert(port, network.route_clients(node, SocketAddr::new(address.ip(), port)).await?);
        }
        let control = network.route_clients(node, address).await?;
        endpoints.push(Endpoint { control, data, certificate: certificate.der.clone() });
    }
    Ok(endpoints)
}

/// Returns a node's address with the port `number` among those that carry client traffic.
pub(super) fn address(options: &Options, node: Place, number: u16) -> SocketAddr {
    let port = FTP_PORTS.start() + number;
    match options.namespaces {
        true => (ip(node), port).into(),
        // A loopback address of its own keeps these ports apart from those of other tests.
        false => (Ipv4Addr::new(127, 77, 0, node as u8), port + options.port_offset).into(),
    }
}

pub(super) fn replace_section(file: &Path, section: toml::Table) -> Result<()> {
    let mut config: toml::Table = std::fs::read_to_string(file)?.parse()?;
    ensure!(
        config.contains_key("ftp") || !section.contains_key("ftp"),
        "this binary serves no FTP: run it with --protocols sftp"
    );
    config.extend(section);
    Ok(std::fs::write(file, toml::to_string(&config)?)?)
}
