//! Starts a node: first shared services such as Raft, then the admin API, then the file transfer servers.
//!
//! The file transfer servers must wait for the SSH host keys from the Raft log, and for the floor of feature levels.
//! The admin API starts earlier, so that it responds during that wait.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Result;
use flotilla_api::LOCAL_SOCKET;
use flotilla_api::{ApiServer, JoinSettings, Service, Tls};
use flotilla_cluster::floor;
use flotilla_model::StorageName;
use flotilla_ssh::SshServer;
use futures::FutureExt;
use metrics_exporter_prometheus::PrometheusHandle;
use tokio::signal::unix::Signal;
use tokio_util::sync::CancellationToken;

use super::front_ends::FrontEnds;
use super::host_keys::{follow_host_keys, wait_host_keys};
use super::services::{NodeServices, storage_paths};
use super::signals::StopSignals;
use super::{RunningNode, ftp, portal};
use crate::bootstrap::{Bootstrap, parse_host_keys};
use crate::config::{Config, ConfigArgs};
use crate::listener_tls::Certificates;
use crate::reload::{Reloader, RunningConfig};
use crate::telemetry::Logs;
use crate::{admin_tls, gauges, notify, renewed_certificates, telemetry, upkeep, watchdog};

impl RunningNode {
    /// Starts the node, and returns once it accepts clients. On each SIGHUP from `hangup`, the node reloads the
    /// configuration that `arguments` selects.
    pub(super) async fn start(
        config: &Config,
        arguments: ConfigArgs,
        hangup: Signal,
        stop: &mut StopSignals,
    ) -> Result<Self> {
        let logs = Logs::init(&config.log)?;
        let metrics = telemetry::init_metrics()?;
        crate::owner::warn_if_root(&config.node.data);
        crate::addresses::check(config)?;
        crate::descriptors::raise(config);
        let certificates = Certificates::start(config)?;
        let (services, raft) = NodeServices::start(config).await?;
        let NodeServices { identity, keyring, handle, cluster, vault, readiness, .. } = &services;
        let polled = gauges::start(config, Arc::clone(cluster), Arc::clone(readiness));
        let status_updates = tokio::spawn(notify::report_readiness(Arc::clone(readiness)));

        let (tls, stop_api) = (admin_tls::start(config)?, CancellationToken::new());
        crate::health::publish(config, readiness, polled, tls.clone(), certificates.clone());
        let running = Arc::new(RunningConfig::new(config.clone()));
        let server = api_server(config, Arc::clone(&running), &services, metrics, tls.clone()).await?;
        let api = tokio::spawn(server.run(stop_api.clone()));
        let mut front_ends = FrontEnds::default();
        watchdog::start(tokio::runtime::Handle::current(), handle.clone(), front_ends.drain_token())?;
        stop.interruptible(Bootstrap::apply_once(&identity.bootstrap_file(), cluster)).await?;
        handle.set_join_handler(Arc::clone(vault) as _);
        let cluster_id = identity.member.cluster_id.clone();
        let (host_keys, revision) = stop.interruptible(wait_host_keys(handle, keyring, &cluster_id)).await?;

        let upkeep = tokio::spawn(upkeep::run(Arc::clone(vault), Arc::clone(&running), tls.clone()));
        // The upkeep runs first, because a node with a new address or an old certificate could not register otherwise.
        stop.interruptible(floor::reached(&**cluster).map(Ok)).await?;

        let ssh = start_sftp(config, &services, parse_host_keys(&host_keys)?, &mut front_ends)?;
        ftp::start(config, &services, &ssh, &certificates, &mut front_ends)?;
        portal::start(config, &services, &ssh, &certificates, &mut front_ends)?;
        let renewals =
            tokio::spawn(renewed_certificates::watch(Arc::clone(&running), tls.clone(), certificates.clone()));
        let notifier = Arc::clone(&services.notifier);
        tokio::spawn(Reloader { arguments, running, logs, notifier, ssh: ssh.clone(), tls, certificates }.run(hangup));
        let key_updates =
            tokio::spawn(follow_host_keys(handle.clone(), Arc::clone(keyring), cluster_id, ssh, revision));
        let archive = flotilla_archive::Upkeep::new(
            Arc::clone(&services.archive),
            Arc::clone(cluster),
            config.history.retention(),
        );
        let interval = std::time::Duration::from_secs(config.rules.retention_interval_seconds.into());
        let jobs = tokio::spawn(flotilla_session::jobs::run(Arc::clone(&services.core), interval));
        readiness.serving.store(true, Ordering::Release);
        tracing::info!(sender = "node", node = identity.member.node, version = env!("CARGO_PKG_VERSION"), "serving");
        Ok(RunningNode {
            raft,
            services,
            front_ends,
            api,
            stop_api,
            status_updates,
            background: vec![upkeep, renewals, key_updates, tokio::spawn(archive.run())],
            jobs,
        })
    }
}

async fn api_server(
    config: &Config,
    running: Arc<RunningConfig>,
    services: &NodeServices,
    metrics: PrometheusHandle,
    tls: Option<Arc<Tls>>,
) -> Result<ApiServer> {
    let storages: Result<Vec<_>, _> = config
        .storage
        .iter()
        .map(|section| StorageName::parse(&section.name).map(|name| (name, section.path.clone())))
        .collect();
    let section = config.join.clone().unwrap_or_default();
    let join = JoinSettings { peer_address: Some(config.peers.address()), names_file: section.names_file };
    let service = Service::new(Arc::clone(&services.cluster), storages?)
        .with_vault(Arc::clone(&services.vault) as _)
        .with_join(join)
        .with_filesystems(Arc::clone(&services.user_stores) as _)
        .with_core(Arc::clone(&services.core))
        .with_ftp(ftp::offer(config))
        .with_portal(config.served_portal().is_some())
        .with_portal_sign_on(config.portal_sign_on().map(|section| section.settings.name_claim.clone()))
        .with_codes(Arc::clone(&services.codes))
        .with_archive(Arc::clone(&services.archive))
        .with_strict_api_keys(config.admin.revoke_as_sftpgo == Some(true))
        .with_min_password_length(config.admin.min_password_length);
    services.core.login_monitor().add_ban_list(service.ban_list());
    let service = Arc::new(service);
    services.core.set_directories(crate::directory::open(config, &service, &services.user_stores)?);
    let console = flotilla_console::Config {
        login_lifetime: Duration::from_secs(config.admin.console_hours * 3_600),
        sign_on: config.console_sign_on().map(crate::sign_on::open).transpose()?.map(Arc::new),
        portal_url: config.served_portal().map(|portal| portal.public_url.clone()).filter(|url| !url.is_empty()),
        ftps: ftp::for_partners(config),
        sftp_address: flotilla_console::PublicAddress::parse(&config.sftp.public_address),
        ftp_address: config.ftp.as_ref().and_then(|ftp| flotilla_console::PublicAddress::parse(&ftp.public_address)),
    };
    let listen = flotilla_api::Config {
        listen: config.admin.listen,
        tls,
        health: config.health.listen,
        health_proxies: Some(Arc::new(move |address| running.trusts_proxy(address))),
        local: Some(config.node.data.join(LOCAL_SOCKET)),
        console: config.admin.console.then(|| flotilla_console::routes(Arc::clone(&service), console)),
        proxies: config.admin.proxies()?,
    };
    Ok(ApiServer::bind(listen, service, Arc::clone(&services.readiness) as _, metrics).await?)
}

/// Starts the built-in SSH server. If `[subsystem]` is configured, also listens on the Unix socket for SFTP sessions
/// relayed from an external sshd.
fn start_sftp(
    config: &Config,
    NodeServices { core, cluster, .. }: &NodeServices,
    host_keys: flotilla_ssh::HostKeys,
    front_ends: &mut FrontEnds,
) -> Result<flotilla_ssh::Handle> {
    let ssh = ssh_config(config, host_keys)?;
    if let Some(section) = config.subsystem.clone() {
        let (paths, engine, idle) = (storage_paths(config), ssh.engine.clone(), ssh.limits.idle);
        let (core, cluster) = (Arc::clone(core), Arc::clone(cluster));
        crate::subsystem::listener::Listener { section, paths, engine, idle, core, cluster }.start()?;
    }
    let server = SshServer::bind(ssh, Arc::clone(core), Arc::clone(cluster))?;
    let handle = server.handle();
    front_ends.spawn("SFTP", server.run(front_ends.drain_token()));
    Ok(handle)
}

fn ssh_config(config: &Config, host_keys: flotilla_ssh::HostKeys) -> Result<flotilla_ssh::Config> {
    Ok(flotilla_ssh::Config {
        listen: config.sftp.listen.clone(),
        trusted_proxies: config.sftp.trusted_proxies()?,
        host_keys,
        algorithms: config.sftp.offer()?,
        identification: config.sftp.identification.clone(),
        login_banner: config.sftp.login_banner.lines().flat_map(|line| [line, "\r\n"]).collect(),
        limits: config.sftp.limits()?,
        engine: flotilla_sftp::Config { rename_replaces: config.sftp.rename_replaces, ..Default::default() },
    })
}
