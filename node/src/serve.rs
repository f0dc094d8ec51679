//! `flotilla serve`: wires one node together and runs it until SIGTERM.
//!
//! A drain hands leadership over last. A draining node is still a voter, so after an earlier handover it could be
//! elected again while its transfers finish.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use flotilla_api::{ApiServer, Service};
use flotilla_cluster::Cluster;
use flotilla_model::{NodeId, StorageName};
use flotilla_raft::Handle;
use flotilla_session::{Core, CoreConfig, EndReason, StoragePaths};
use flotilla_ssh::SshServer;
use tokio_util::sync::CancellationToken;

use crate::bootstrap::{Bootstrap, HOST_KEYS, parse_host_keys};
use crate::config::{Config, ConfigArgs, ProxyProtocol};
use crate::desk::NodeDesk;
use crate::hook::Places;
use crate::identity::{Identity, Member};
use crate::readiness::NodeReadiness;
use crate::reload::{Reloader, Running};
use crate::secrets::Keyring;
use crate::stores::{Stores, UsersStores};
use crate::telemetry::Logs;
use crate::{admin_tls, gauges, notify, telemetry, upkeep, watchdog};

/// Of administration without a token, in the data folder.
pub const LOCAL_SOCKET: &str = "admin.sock";
/// When transfers have ended or were cut: for sessions to give back their slots, for leadership to move, for the last answers.
const LEAVE: Duration = Duration::from_secs(4);
/// How long a login may take that had begun when a drain began. Shorter than `LEAVE`.
const LATE_LOGINS: Duration = Duration::from_secs(2);
/// How long a balancer takes to see that a node is not ready: two checks, a second apart, with room to spare.
const SEEN_BY_BALANCER: Duration = Duration::from_secs(3);
/// All of a stop but its transfers, with room to spare.
const STOP: Duration = Duration::from_secs(30);
/// Members that do not answer in this time are taken to be away.
const FETCH_WITHIN: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub struct ServeArgs {
    #[command(flatten)]
    config: ConfigArgs,
    /// End when the parent process ends (used by `flotilla dev`).
    #[arg(long, hide = true)]
    with_parent: bool,
}

pub async fn run(arguments: ServeArgs) -> Result<()> {
    if arguments.with_parent {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))?;
    }
    // From here on SIGHUP asks for a reload and does not end the process.
    let hangup = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup())?;
    // One for the whole life: none that comes between two waits is lost.
    let stop = Stop::new()?;
    let config = arguments.config.load()?.config;
    let logs = Logs::init(&config.log)?;
    let metrics = telemetry::init_metrics()?;
    let drain = CancellationToken::new();
    serve(&arguments, config, (logs, hangup, stop), metrics, drain).await
}

/// Called when the runtime has ended, so that no task's lines bury the reason.
pub fn concluded(outcome: Result<()>) -> Result<()> {
    match outcome {
        // Who asked for the end gets it: no failure of the service.
        Err(error) if error.is::<Stopped>() => {
            tracing::info!(sender = "node", "{error}");
            Ok(())
        }
        Err(error) => {
            tracing::error!(sender = "node", error = format!("{error:#}"), "ended");
            Err(error)
        }
        Ok(()) => Ok(()),
    }
}

async fn serve(
    arguments: &ServeArgs,
    config: Config,
    (logs, hangup, mut stop): (Logs, tokio::signal::unix::Signal, Stop),
    metrics: metrics_exporter_prometheus::PrometheusHandle,
    drain: CancellationToken,
) -> Result<()> {
    crate::addresses::check(&config)?;
    crate::descriptors::raise(config.sftp.max_connections as u64);
    let identity = Arc::new(Identity::open(&config.node.data)?);
    check_pins(&config, &identity.member)?;
    let keyring = Arc::new(identity.keyring()?);
    let stores = Stores::new(&config.stores);
    let storages = [stores.folders(&config.storage, config.sftp.umask()), stores.configured(&config.storage)];
    let storages = storages.into_iter().collect::<Result<Vec<_>, _>>().map_err(anyhow::Error::msg)?.concat();
    let own =
        Arc::new(UsersStores { stores, keyring: Arc::clone(&keyring), cluster_id: identity.member.cluster_id.clone() });
    let raft_config = raft_config(&config, &identity)?;
    let (raft, handle) = flotilla_raft::RaftNode::start(raft_config).await.context("starting consensus")?;
    let cluster: Arc<dyn Cluster> = Arc::new(handle.clone());
    let desk = Arc::new(NodeDesk {
        handle: handle.clone(),
        identity: Arc::clone(&identity),
        keyring: Arc::clone(&keyring),
        certificate_life: Duration::from_secs(config.peers.certificate_hours * 3_600),
        ca_fingerprint: flotilla_raft::pki::fingerprint(&identity.ca_pem)?,
    });
    let paths =
        StoragePaths(config.storage.iter().map(|storage| (storage.name.clone(), storage.path.clone())).collect());
    let core_config = CoreConfig {
        actions: crate::hook::actions(
            &config.actions,
            Places::new(&config.storage, Arc::clone(&own), Arc::clone(&cluster)),
        )?,
        reviews_uploads: config.actions.execute_sync.contains("upload") && !config.actions.publish_first,
        sender_prefix: if config.log.compat.is_some() { "SFTP" } else { "" },
        storage_paths: paths.clone(),
        opener: Some(Arc::clone(&own) as _),
        series_gap: Duration::from_millis(config.stores.series_gap_ms.into()),
        ledger: config.quota.ledger(),
        ..config.sftp.core()
    };
    let core = Core::new(core_config, Arc::clone(&cluster), storages);
    let draining = Arc::new(AtomicBool::new(false));
    let serving = Arc::new(AtomicBool::new(false));
    let readiness = Arc::new(NodeReadiness {
        serving: Arc::clone(&serving),
        cluster: Arc::clone(&cluster),
        core: Arc::clone(&core),
        draining: Arc::clone(&draining),
    });
    gauges::start(&config, Arc::clone(&cluster), Arc::clone(&readiness));
    let told = tokio::spawn(notify::follow(Arc::clone(&readiness)));
    let stop_api = CancellationToken::new();
    let tls = admin_tls::start(&config)?;
    let api = api_server(&config, &cluster, Arc::clone(&desk), own, readiness, metrics, tls.clone()).await?;
    let mut api = tokio::spawn(api.run(stop_api.clone()));
    watchdog::start(tokio::runtime::Handle::current(), handle.clone(), drain.clone())?;
    stop.ends(Bootstrap::once(&identity.bootstrap_file(), &cluster)).await?;
    handle.set_desk(Arc::clone(&desk) as _);
    let (host_keys, shown) = stop.ends(wait_host_keys(&handle, &keyring, &identity.member.cluster_id)).await?;
    let host_keys = parse_host_keys(&host_keys)?;
    let running = Arc::new(Running::new(config.clone()));
    let upkeep = tokio::spawn(upkeep::run(desk, Arc::clone(&running), tls.clone()));
    let ssh = ssh_config(&config, host_keys)?;
    if let Some(section) = config.subsystem.clone() {
        let (engine, idle, core, cluster) =
            (ssh.engine.clone(), ssh.limits.idle, Arc::clone(&core), Arc::clone(&cluster));
        crate::subsystem::listener::Listener { section, paths, engine, idle, core, cluster }.start()?;
    }
    let ssh = SshServer::bind(ssh, Arc::clone(&core), Arc::clone(&cluster))?;
    let reloader = Reloader { arguments: arguments.config.clone(), running, logs, ssh: ssh.handle(), tls };
    tokio::spawn(reloader.run(hangup));
    let host_keys = tokio::spawn(follow_host_keys(
        handle.clone(),
        keyring,
        identity.member.cluster_id.clone(),
        ssh.handle(),
        shown,
    ));
    let mut ssh = tokio::spawn(ssh.run(drain.clone()));
    serving.store(true, Ordering::Release);
    tracing::info!(sender = "node", node = identity.member.node, version = env!("CARGO_PKG_VERSION"), "serving");
    let mut failure = handle.failure();
    let mut drain_asked = handle.drain_asked();
    let signals = tokio::select! {
        () = stop.asked() => 1,
        _ = drain_asked.wait_for(|asked| *asked) => 0,
        ended = &mut ssh => bail!("the SFTP listener ended: {ended:?}"),
        ended = &mut api => bail!("the admin listener ended: {ended:?}"),
        Ok(why) = failure.wait_for(Option::is_some) => {
            bail!("consensus has stopped: {}", why.as_deref().unwrap_or("for an unknown reason"));
        }
    };
    tracing::info!(sender = "node", node = identity.member.node, "draining");
    let transfers = config.sftp.limits()?.drain;
    told.abort();
    notify::stopping(transfers + STOP);
    draining.store(true, Ordering::Release);
    let quiet = async {
        if is_balanced(&config) {
            // Whom it sends meanwhile is served: it would have to try another node, and not every balancer does.
            tokio::time::sleep(SEEN_BY_BALANCER).await;
        }
        drain.cancel();
        // A balancer sent them before it could know: who is connected already may still log in.
        if tokio::time::timeout(LATE_LOGINS, &mut ssh).await.is_err() {
            core.drain();
            let _ = tokio::time::timeout(transfers + LEAVE - LATE_LOGINS, &mut ssh).await;
        }
    };
    tokio::select! {
        () = quiet => {}
        () = second(signals, async || stop.asked().await) => {
            tracing::warn!(sender = "node", "asked again to stop: transfers are cut");
            drain.cancel();
        }
    }
    core.end_sessions(EndReason::Drained, LEAVE).await;
    upkeep.abort();
    host_keys.abort();
    // Handed over, so that logins elsewhere wait for no election.
    if !handle.transfer_leadership(LEAVE).await && handle.status().voters.len() > 1 {
        tracing::warn!(sender = "node", "leadership could not be handed over: the others elect a leader");
    }
    stop_api.cancel();
    let _ = tokio::time::timeout(LEAVE, api).await;
    raft.shutdown().await;
    tracing::info!(sender = "node", node = identity.member.node, "drained");
    Ok(())
}

/// `cluster recover`: a survivor becomes a cluster of one.
pub fn recover(config: &std::path::Path) -> Result<flotilla_raft::Recovered> {
    let config = ConfigArgs::of(config).load()?.config;
    crate::owner::act_awaiting(&config.node.data, async {
        let identity = Identity::open(&config.node.data)?;
        check_pins(&config, &identity.member)?;
        Ok(flotilla_raft::recover(&raft_config(&config, &identity)?).await?)
    })
}

/// Whether somebody who asks `/readyz` sends the clients.
fn is_balanced(config: &Config) -> bool {
    config.sftp.listen.iter().any(|listen| listen.proxy_protocol == ProxyProtocol::Required)
}

/// All nodes show the same host keys: they come from the log. Waits for as long as the cluster has none.
/// Returns them with a revision that is not newer than they are.
async fn wait_host_keys(handle: &Handle, keyring: &Keyring, cluster_id: &str) -> Result<(Vec<u8>, Option<u64>)> {
    let mut applied = handle.applied();
    loop {
        let revision = host_keys_revision(handle);
        if let Some(keys) = open_secret(handle, keyring, cluster_id, HOST_KEYS).await? {
            return Ok((keys, revision));
        }
        applied.changed().await.context("consensus ended")?;
    }
}

fn host_keys_revision(handle: &Handle) -> Option<u64> {
    handle.state().secret(HOST_KEYS).map(|secret| secret.revision)
}

/// New host keys in the log are shown from the next connection on.
async fn follow_host_keys(
    handle: Handle,
    keyring: Arc<Keyring>,
    cluster_id: String,
    ssh: flotilla_ssh::Handle,
    mut shown: Option<u64>,
) {
    let mut applied = handle.applied();
    // A node that catches up may have applied newer ones since it read its first.
    applied.mark_changed();
    while applied.changed().await.is_ok() {
        let revision = host_keys_revision(&handle);
        if revision == shown {
            continue;
        }
        let opened = open_secret(&handle, &keyring, &cluster_id, HOST_KEYS).await;
        match opened.and_then(|keys| keys.map(|keys| parse_host_keys(&keys)).transpose()) {
            Ok(Some(keys)) => {
                ssh.replace_host_keys(&keys);
                shown = revision;
                tracing::info!(sender = "node", "host keys replaced");
            }
            Ok(None) => {}
            Err(error) => tracing::error!(sender = "node", error = format!("{error:#}"), "host keys cannot be read"),
        }
    }
}

/// A secret of the log; none while there is none, or while the log that is being applied again holds an older one.
/// A key that came into use while this node was away is fetched from the other members.
async fn open_secret(handle: &Handle, keyring: &Keyring, cluster_id: &str, name: &str) -> Result<Option<Vec<u8>>> {
    let Some(secret) = handle.state().secret(name).cloned() else { return Ok(None) };
    if let Ok(plain) = keyring.open(cluster_id, name, &secret.sealed) {
        return Ok(Some(plain));
    }
    if !handle.status().caught_up {
        return Ok(None);
    }
    for keys in handle.fetch_keys(FETCH_WITHIN).await {
        keys.lines().try_for_each(|key| keyring.add(key))?;
    }
    keyring.open(cluster_id, name, &secret.sealed).map(Some).context(
        "no other member that can be reached has the cluster key either; \
         if this node's cluster.key was damaged, remove the node and join anew",
    )
}

/// What the configuration says of the node must be what its data folder is.
fn check_pins(config: &Config, member: &Member) -> Result<()> {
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

/// Until a second signal comes: the first one asks for a drain, also where an administrator has asked for it already.
async fn second(signals: u32, mut asked: impl AsyncFnMut()) {
    for before in signals..2 {
        asked().await;
        if before == 0 {
            tracing::info!(sender = "node", "asked to stop: it drains already, and another signal cuts its transfers");
        }
    }
}

/// It was asked to end while it started.
#[derive(Debug)]
struct Stopped;

impl std::fmt::Display for Stopped {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("stopped before the node served")
    }
}

impl std::error::Error for Stopped {}

/// SIGTERM and SIGINT since this was made: one that comes while nobody waits is met by the next wait.
struct Stop {
    terminate: tokio::signal::unix::Signal,
    interrupt: tokio::signal::unix::Signal,
}

impl Stop {
    fn new() -> std::io::Result<Stop> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(Stop { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    async fn asked(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Ends a step of the start.
    async fn ends<T>(&mut self, step: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            done = step => done,
            () = self.asked() => Err(Stopped.into()),
        }
    }
}

fn routes(config: &Config) -> std::collections::BTreeMap<NodeId, String> {
    let route = |(id, address): (&String, &String)| Some((NodeId(id.parse().ok()?), address.clone()));
    config.peers.routes.iter().filter_map(route).collect()
}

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
    Ok(raft)
}

async fn api_server(
    config: &Config,
    cluster: &Arc<dyn Cluster>,
    desk: Arc<NodeDesk>,
    own: Arc<UsersStores>,
    readiness: Arc<NodeReadiness>,
    metrics: metrics_exporter_prometheus::PrometheusHandle,
    tls: Option<Arc<flotilla_api::Tls>>,
) -> Result<ApiServer> {
    let storages: Result<Vec<_>, _> = config
        .storage
        .iter()
        .map(|section| StorageName::parse(&section.name).map(|name| (name, section.path.clone())))
        .collect();
    let service = Service::new(Arc::clone(cluster), storages?).with_vault(desk).with_filesystems(own);
    let service = Arc::new(service.with_min_password_length(config.admin.min_password_length));
    readiness.core.door().add(service.holds());
    let listen = flotilla_api::Config {
        listen: config.admin.listen,
        tls,
        health: config.health.listen,
        local: Some(config.node.data.join(LOCAL_SOCKET)),
    };
    Ok(ApiServer::bind(listen, service, readiness, metrics).await?)
}

fn ssh_config(config: &Config, host_keys: flotilla_ssh::HostKeys) -> Result<flotilla_ssh::Config> {
    Ok(flotilla_ssh::Config {
        listen: config.sftp.listen.clone(),
        trusted_proxies: config.sftp.trusted_proxies()?,
        host_keys,
        algorithms: config.sftp.algorithms,
        login_banner: String::new(),
        limits: config.sftp.limits()?,
        engine: flotilla_sftp::Config::default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_stops_a_node_gives_it_the_time_that_its_drain_takes() {
        let stop = crate::config::SftpSection::default().drain_seconds + STOP.as_secs() as u32;
        // Kubernetes counts what comes before the signal, too.
        let files = [
            ("systemd/flotilla.service", "TimeoutStopSec=", "", stop),
            ("docker/compose.yaml", "stop_grace_period: ", "s", stop),
            ("helm/flotilla/values.yaml", "terminationGracePeriodSeconds: ", "", stop + 5),
        ];
        for (file, key, unit, within) in files {
            let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(file);
            let text = std::fs::read_to_string(&path).expect(file);
            let line = format!("{key}{within}{unit}");
            assert!(text.lines().any(|found| found.trim() == line), "{file}: {line}");
        }
    }

    #[tokio::test]
    async fn a_first_signal_behind_an_administrators_drain_cuts_nothing() {
        for (before, needed) in [(0, 2), (1, 1)] {
            let mut seen = 0;
            second(before, async || seen += 1).await;
            assert_eq!(seen, needed, "{before} signals had come");
        }
    }

    #[tokio::test]
    async fn a_stop_between_two_waits_is_met_by_the_next() {
        let mut stop = Stop::new().expect("signals");
        stop.ends(async { Ok(()) }).await.expect("nobody has asked yet");
        rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM).expect("sent");
        let waited = stop.ends(std::future::pending::<Result<()>>()).await;
        let stopped = waited.expect_err("stopped");
        assert!(stopped.to_string().contains("stopped before"));
        concluded(Err(stopped)).expect("who was asked to end and did has not failed");
        concluded(Err(anyhow::anyhow!("no disk"))).expect_err("any other reason is a failure");
    }
}
