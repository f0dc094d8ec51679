//! Starts the portal from the `[portal]` section.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use flotilla_api::Readiness;
use flotilla_portal::PortalServer;

use super::front_ends::FrontEnds;
use super::services::NodeServices;
use crate::config::Config;
use crate::listener_tls::{Certificates, Section};

/// Starts the portal, if it has a listener. It shares the SSH server's connection limits and bans.
pub(super) fn start(
    config: &Config,
    services: &NodeServices,
    ssh: &flotilla_ssh::Handle,
    certificates: &Certificates,
    front_ends: &mut FrontEnds,
) -> Result<()> {
    let Some(portal) = config.served_portal() else { return Ok(()) };
    let readiness = Arc::clone(&services.readiness);
    let settings = flotilla_portal::Config {
        listen: portal.listen.clone(),
        certificate: certificates.of(Section::Portal),
        public_url: portal.public_url.clone(),
        proxies: portal.proxies()?,
        brand: portal.brand()?,
        login_time: Duration::from_secs(u64::from(portal.login_hours) * 3_600),
        sign_on: config.portal_sign_on().map(crate::sign_on::open).transpose()?,
        max_link_days: portal.max_link_days,
        drain: config.sftp.limits()?.drain,
        is_ready: Box::new(move || readiness.reasons().is_empty()),
    };
    let server = PortalServer::bind(settings, ssh.admission(), Arc::clone(&services.core))?;
    front_ends.spawn("portal", server.run(front_ends.drain_token()));
    Ok(())
}
