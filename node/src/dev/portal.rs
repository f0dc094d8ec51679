//! The portal of `flotilla dev`. It is on loopback, so it needs no certificate.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::{get, send, status};
use crate::config::{Listen, PortalSection};

pub(super) fn section(address: SocketAddr) -> PortalSection {
    let listen = vec![Listen { address, proxy_protocol: Default::default() }];
    PortalSection { listen, public_url: format!("http://{address}"), ..PortalSection::default() }
}

/// Gives the demo user all rights in the portal, unless it has some or is gone.
pub(super) async fn open_to_demo(port: u16, dir: &Path) -> Result<()> {
    let header = format!("Authorization: Bearer {}\r\n", std::fs::read_to_string(dir.join("admin.token"))?.trim());
    let answer = get(port, "/api/v2/users/demo", &header).await?;
    let mut user: Value = serde_json::from_str(answer.split_once("\r\n\r\n").unwrap_or_default().1).unwrap_or_default();
    if status(&answer) == "200" && user["filters"]["portal"].is_null() {
        user["filters"]["portal"] = json!(["all"]);
        let answer = send(port, "PUT /api/v2/users/demo", &header, &user.to_string()).await?;
        ensure!(status(&answer) == "200", "the portal cannot be opened to the demo user: {answer}");
    }
    Ok(())
}
