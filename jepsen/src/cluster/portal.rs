//! Gives each node of a fault run a portal, and routes the clients to it through the test network.

use std::path::Path;

use anyhow::Result;

use super::{Options, ftps};
use crate::certificate::Certificate;
use crate::client::https::Endpoint;
use crate::net::Network;

/// Adds each node's `[portal]` section, and returns the servers in the nodes' order. A run without HTTPS has none.
pub async fn configure(
    options: &Options,
    certificate: &Certificate,
    folder: &Path,
    network: &mut Network,
) -> Result<Vec<Endpoint>> {
    let mut endpoints = Vec::new();
    for node in (1..=options.nodes).filter(|_| options.https) {
        // These ports lie below the first node's FTP ports.
        let address = ftps::address(options, node, node as u16);
        ftps::replace_section(&folder.join(format!("node{node}/flotilla.toml")), certificate.portal_section(address))?;
        endpoints.push(Endpoint {
            address: network.route_clients(node, address).await?,
            certificate: certificate.der.clone(),
        });
    }
    Ok(endpoints)
}
