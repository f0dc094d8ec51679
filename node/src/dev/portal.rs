//! The portal of `flotilla dev`. It is on loopback, so it needs no certificate.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Result, ensure};
use http::Method;
use serde_json::json;

use super::client::AdminClient;
use crate::config::{Listen, PortalSection};

pub(super) fn section(address: SocketAddr) -> PortalSection {
    let listen = vec![Listen { address, proxy_protocol: Default::default() }];
    PortalSection { listen, public_url: format!("http://{address}"), ..PortalSection::default() }
}

/// Gives the demo user all rights in the portal, unless it has some or is gone.
pub(super) async fn open_to_demo(port: u16, dir: &Path) -> Result<()> {
    let node = AdminClient::new(port, dir)?;
    let (status, mut user) = node.get("/api/v2/users/demo").await?;
    if !status.is_success() || !user["filters"]["portal"].is_null() {
        return Ok(());
    }

    user["filters"]["portal"] = json!(["all"]);
    let (status, body) = node.send(Method::PUT, "/api/v2/users/demo", user.to_string()).await?;
    ensure!(status.is_success(), "the portal cannot be opened to the demo user: {status}: {body}");
    Ok(())
}
