//! Starts the FTP server from the `[ftp]` section.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use flotilla_api::service::records::dry_run::FtpOffer;
use flotilla_console::FtpsListener;
use flotilla_ftp::{FtpServer, RelayConfig, TlsMode};

use super::front_ends::FrontEnds;
use super::services::NodeServices;
use crate::bootstrap::HOST_KEYS;
use crate::config::{Config, FtpSection};
use crate::listener_tls::{Certificates, Section};

/// Starts the FTP server, if it has a listener. It shares the SSH server's connection limits and bans.
pub(super) fn start(
    config: &Config,
    services: &NodeServices,
    ssh: &flotilla_ssh::Handle,
    certificates: &Certificates,
    front_ends: &mut FrontEnds,
) -> Result<()> {
    let Some(ftp) = config.served_ftp() else { return Ok(()) };
    let settings = flotilla_ftp::Config {
        listen: ftp.listen.clone(),
        login_banner: config.sftp.login_banner.clone(),
        certificate: certificates.of(Section::Ftp),
        require_reuse: ftp.tls.require_reuse,
        passive_ports: ftp.passive_ports.0.clone(),
        active: ftp.active,
        upload_end: ftp.upload_end,
        data_timeout: Duration::from_secs(ftp.data_timeout_seconds.into()),
        drain: config.sftp.limits()?.drain,
        relay: relay(config, ftp, services),
    };
    let server = FtpServer::bind(settings, ssh.admission(), Arc::clone(&services.core), Arc::clone(&services.cluster))?;
    front_ends.spawn("FTP", server.run(front_ends.drain_token()));
    Ok(())
}

fn relay(config: &Config, ftp: &FtpSection, services: &NodeServices) -> Option<RelayConfig> {
    let (cluster, keyring) = (Arc::clone(&services.cluster), Arc::clone(&services.keyring));
    let cluster_id = services.identity.member.cluster_id.clone();
    let cluster_key = move || keyring.key_of(&cluster_id, HOST_KEYS, &cluster.state().secret(HOST_KEYS)?.sealed);
    Some(RelayConfig {
        cluster_ports: ftp.cluster_ports.clone()?.0,
        listen: ftp.relay_address(config.peers.listen)?,
        cluster_key: Arc::new(cluster_key),
    })
}

/// Returns the listener that the console names for partners.
pub(super) fn for_partners(config: &Config) -> Option<FtpsListener> {
    let listen = config.served_ftp()?.tls_listener()?;
    Some(FtpsListener { address: listen.address, is_implicit: listen.tls == TlsMode::Implicit })
}

pub(super) fn offer(config: &Config) -> FtpOffer {
    let has =
        |modes: &[TlsMode]| config.served_ftp().is_some_and(|ftp| ftp.listen.iter().any(|it| modes.contains(&it.tls)));
    FtpOffer {
        with_tls: has(&[TlsMode::Required, TlsMode::Implicit, TlsMode::Optional]),
        without_tls: has(&[TlsMode::Optional, TlsMode::Off]),
    }
}
