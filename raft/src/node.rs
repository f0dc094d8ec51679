//! Starts and stops consensus. It runs on dedicated threads that never access a user's files.

use std::net::{SocketAddr, TcpListener as StdListener};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use openraft::storage::RaftLogReader;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::core::{self, Core};
use crate::folder::DataFolder;
use crate::handle::Handle;
use crate::machine::StateMachine;
use crate::manage::Manager;
use crate::net::{HelloContext, JoinHandlerSlot, NetworkFactory, PeerRpc, PeerServer, PeerService, Peers, Tls};
use crate::roster::RosterStore;
use crate::shared::Shared;
use crate::start_error::StartError;
use crate::store::{CloseGuard, LogStore};
use crate::{engine, lease, members, net, priority};

/// The timeout of the leadership transfer at shutdown.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest time that a hung disk can delay shutdown. The log needs no clean close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// A running node. Dropping it stops it immediately, like a kill. [`Self::shutdown`] stops it gracefully.
pub struct RaftNode {
    handle: Handle,
    peer_address: SocketAddr,
    stop: CancellationToken,
    /// Resolves when the store is closed and the folder is unlocked.
    closed: oneshot::Receiver<()>,
    /// The runtime for consensus, the network and the store. `None` once stopped.
    engine: Option<Runtime>,
    /// The runtime that renews and expires leases. `None` once stopped.
    leases: Option<Runtime>,
}

impl RaftNode {
    /// Starts on the configured address.
    ///
    /// The future is boxed, so that it is compiled here and not in the caller's crate.
    pub fn start(config: Config) -> BoxFuture<'static, Result<(RaftNode, Handle), StartError>> {
        Box::pin(async {
            let listener =
                StdListener::bind(config.listen).map_err(|error| StartError::Listen(config.listen, error))?;
            Self::start_on(config, listener).await
        })
    }

    /// Starts on a bound socket, so that callers can know the ports before they start the nodes.
    pub async fn start_on(config: Config, listener: StdListener) -> Result<(RaftNode, Handle), StartError> {
        let engine = runtime("flotilla-raft", 2)?;
        let leases = runtime("flotilla-lease", 1)?;
        let started = spawn_start(&engine, config, listener, leases.handle().clone()).await;
        let started = started.unwrap_or_else(|error| Err(StartError::Engine(error.to_string())));
        match started {
            Ok(parts) => {
                let handle = parts.handle.clone();
                let node = RaftNode {
                    handle: parts.handle,
                    peer_address: parts.peer_address,
                    stop: parts.stop,
                    closed: parts.closed,
                    engine: Some(engine),
                    leases: Some(leases),
                };
                Ok((node, handle))
            }
            Err(error) => {
                engine.shutdown_background();
                leases.shutdown_background();
                Err(error)
            }
        }
    }

    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    pub fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }

    /// Transfers leadership to another node, stops openraft, and waits for the log store to close.
    pub async fn shutdown(mut self) {
        self.handle.transfer_leadership(TRANSFER_TIMEOUT).await;
        let raft = self.handle.raft.clone();
        if let Some(engine) = &self.engine {
            let _ = engine.spawn(async move { raft.shutdown().await.is_ok() }).await;
        }
        self.stop_threads();
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, &mut self.closed).await;
    }

    fn stop_threads(&mut self) {
        self.stop.cancel();
        if let Some(lease) = self.handle.shared.lease.borrow().as_ref() {
            lease.kill();
        }
        for runtime in [self.leases.take(), self.engine.take()].into_iter().flatten() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for RaftNode {
    fn drop(&mut self) {
        self.stop_threads();
    }
}

fn runtime(name: &str, threads: usize) -> Result<Runtime, StartError> {
    Builder::new_multi_thread()
        .worker_threads(threads)
        .max_blocking_threads(8)
        .thread_name(name)
        .on_thread_start(priority::raise)
        .enable_all()
        .build()
        .map_err(StartError::Threads)
}

struct NodeParts {
    handle: Handle,
    peer_address: SocketAddr,
    stop: CancellationToken,
    closed: oneshot::Receiver<()>,
}

/// Closes the log store when the runtime drops this task.
///
/// The store must be closed explicitly, because its clones can outlive the runtime. A stream of append requests holds a
/// clone. Such a stream may be queued on a connection just after the runtime has dropped the connection's task.
async fn close_with_runtime(_log: CloseGuard) {
    std::future::pending().await
}

/// Spawns [`start`]. This is not `async`, because an async body is compiled in each crate that awaits it, and this one
/// contains all of openraft.
#[inline(never)]
fn spawn_start(
    engine: &Runtime,
    config: Config,
    listener: StdListener,
    leases: tokio::runtime::Handle,
) -> JoinHandle<Result<NodeParts, StartError>> {
    engine.spawn(start(config, listener, leases))
}

/// Lets the learners of a cluster with one voter refuse this data folder before its log grows (protocol rule 1.6).
///
/// A copy of that voter needs no peer in order to commit entries and take a lease.
async fn greet_learners(config: &Config, tls: &Tls, us: &HelloContext, log: &mut LogStore) -> Result<(), StartError> {
    let vote = log.read_vote().await.map_err(StartError::Store)?;
    let has_led = vote.is_some_and(|vote| vote.leader_id.voted_for == config.node.0);

    // Learners become voters once two of them run.
    let roster = us.rosters.current();
    let peers: Vec<_> = roster.members.iter().filter(|(node, _)| **node != config.node).collect();
    let started = peers.iter().filter(|(_, member)| member.start.is_some()).count();
    if !has_led || started > 1 {
        return Ok(());
    }

    // A peer without a known start is greeted too, because a copy's roster may be older than that start.
    let mut greetings = Vec::new();
    for (node, member) in peers {
        let address = (config.route)(*node, &member.address);
        greetings.push(async move { net::reach(tls, us, *node, &address, config.timing.connect).await });
    }

    // Each handshake records its refusal. A peer that is down must not stop the start.
    join_all(greetings).await;
    Ok(())
}

async fn start(config: Config, listener: StdListener, leases: tokio::runtime::Handle) -> Result<NodeParts, StartError> {
    let listen = |error| StartError::Listen(config.listen, error);
    listener.set_nonblocking(true).map_err(listen)?;
    let listener = TcpListener::from_std(listener).map_err(listen)?;
    let peer_address = listener.local_addr().map_err(listen)?;
    let settings = engine::config(&config).map_err(StartError::Settings)?;
    let tls = Tls::new(&config.cluster_id, &config.ca_pem, &config.certificate_pem, &config.key_pem)
        .map_err(|error| StartError::Tls(error.to_string()))?;
    let folder = Arc::new(DataFolder::open(&config.data_dir, &config.cluster_id, config.node)?);
    let (open, closed) = oneshot::channel();
    let guard = (Arc::clone(&folder), open);
    let mut log = LogStore::open_chosen(config.store, &folder.log_dir(), guard).map_err(StartError::Store)?;
    tokio::spawn(close_with_runtime(log.close_guard()));
    let rosters = RosterStore::open(&config.cluster_id, &folder.roster_file(), config.first_roster())?;
    let addresses = rosters.current().members.iter().map(|(node, member)| (*node, member.address.clone())).collect();
    let start = folder.start().counter;
    let shared = Shared::new(config.node, start, Arc::clone(&config.clock), Arc::clone(&rosters));
    let machine = StateMachine::open(&folder.snapshot_dir(), Arc::clone(&shared)).map_err(StartError::Store)?;
    let machine = machine.with_archive(config.archive.clone());
    let us = Arc::new(HelloContext::open(&config, folder.lineage().clone(), log.view(), Arc::clone(&rosters))?);
    let runtime = tokio::runtime::Handle::current();
    let route = Arc::clone(&config.route);
    let peers = Peers::new(tls.clone(), Arc::clone(&us), config.timing.connect, addresses, route, runtime.clone());
    let network = NetworkFactory { peers: Arc::clone(&peers), call_timeout: config.timing.call };
    let stop = CancellationToken::new();
    let calls: Arc<dyn PeerRpc> = Arc::clone(&peers) as Arc<dyn PeerRpc>;
    greet_learners(&config, &tls, &us, &mut log).await?;
    let parts =
        core::CoreParts { settings, shared: Arc::clone(&shared), log, machine, calls, leases, us: Arc::clone(&us) };
    let core = Core::start(&config, parts, network).await?;
    let join_handler = JoinHandlerSlot::default();
    let manager = Manager {
        raft: core.raft.clone(),
        shared: Arc::clone(&shared),
        join_handler: Arc::clone(&join_handler),
        drain: Arc::new(watch::Sender::new(false)),
        archive: config.archive.clone(),
    };
    let service = PeerService {
        core: core.clone(),
        start: folder.start().clone(),
        snapshot_dir: folder.snapshot_dir(),
        received: Arc::new(AtomicU64::new(0)),
        manager: manager.clone(),
    };
    tokio::spawn(lease::end_when_removed(Arc::clone(&shared), Arc::clone(&us)));
    let server =
        PeerServer { tls: tls.clone(), us, peers: Arc::clone(&peers), service, join_handler, stop: stop.clone() };
    tokio::spawn(server.run(listener));
    tokio::spawn(Arc::clone(&peers).keep_connected(Arc::clone(&rosters)));
    tokio::spawn(rosters.persist_changes());
    tokio::spawn(members::follow_roster(Arc::clone(&shared), Arc::clone(&peers)));
    let Core { raft, proposer, reads, .. } = core;
    let handle = Handle { shared, raft, proposer, reads, peers, runtime, tls, manager };
    Ok(NodeParts { handle, peer_address, stop, closed })
}
