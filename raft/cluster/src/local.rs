//! An in-memory, one-node cluster for tests. It runs the real state machine without consensus.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use async_trait::async_trait;
use flotilla_model::command::*;
use flotilla_model::level::FEATURE_LEVEL;
use flotilla_model::*;
use tokio::sync::watch;

use crate::login_monitor::{LoginQuery, LoginReport};
use crate::report::NodeReport;
use crate::{
    ActiveTransfer, Clock, Cluster, EventArchive, LastRequest, Lease, NodeCallbacks, ProbeAnswer, StateChange, Status,
    SubmitError, SubmitOutcome, SystemClock, Unavailable,
};

/// A cluster that applies each command immediately, on the caller's thread.
///
/// Its lease does not renew itself. See [`LocalCluster::renew`].
pub struct LocalCluster {
    node: NodeId,
    clock: Arc<dyn Clock>,
    /// The replicated state. As on a real node, reading it takes no lock, because a reader may hold a lock that the
    /// node's callbacks need.
    state: ArcSwap<State>,
    /// The last applied index. The lock is held while a command is applied.
    last: Mutex<LogIndex>,
    applied: watch::Sender<LogIndex>,
    lease: watch::Sender<Option<Arc<Lease>>>,
    callbacks: OnceLock<Arc<dyn NodeCallbacks>>,
    archive: OnceLock<Arc<dyn EventArchive>>,
}

impl LocalCluster {
    /// Starts an initialised cluster at the newest feature level, in which node 1 is registered.
    pub fn start() -> Arc<Self> {
        Self::start_with(Arc::new(SystemClock))
    }

    pub fn start_with(clock: Arc<dyn Clock>) -> Arc<Self> {
        Self::start_at(FEATURE_LEVEL, clock)
    }

    /// Starts a cluster at a given feature level, as an upgrade from an earlier release finds it.
    pub fn start_at(level: u32, clock: Arc<dyn Clock>) -> Arc<Self> {
        let node = NodeId(1);
        let cluster = Arc::new(LocalCluster {
            node,
            clock,
            state: ArcSwap::default(),
            last: Mutex::new(0),
            applied: watch::Sender::new(0),
            lease: watch::Sender::new(None),
            callbacks: OnceLock::new(),
            archive: OnceLock::new(),
        });
        cluster.apply(Command::InitCluster(InitCluster { cluster_id: "local".into() }));
        cluster.apply(Command::RaiseFeatureLevel(level));
        cluster.apply(Command::PutNode(PutNode {
            public_key: Vec::new(),
            node,
            name: "node1".into(),
            peer_address: "127.0.0.1:7982".into(),
            admin_address: "127.0.0.1:8080".into(),
            sftp_address: "127.0.0.1:2022".into(),
        }));
        cluster.register();
        cluster
    }

    /// Feeds the retained events and all later ones to `archive`.
    pub fn set_archive(&self, archive: Arc<dyn EventArchive>) {
        self.archive.get_or_init(|| archive).append_window(&self.state());
    }

    /// Ends the node's epoch, if it has one, and registers again.
    pub fn register(&self) {
        if let Some(old) = self.lease() {
            old.kill();
        }
        let replaces = self.state().node(self.node).map_or(Epoch(0), |node| node.last_epoch);
        let sent = self.clock.now();
        let command = RegisterNode {
            store: 1,
            nonce: 1,
            node: self.node,
            start: replaces.0 + 1,
            replaces,
            version: registered_as("test"),
        };
        let submitted = self.apply(Command::RegisterNode(command));
        let epoch = Epoch(submitted.index);
        self.lease.send_replace(Some(Arc::new(Lease::new(self.node, epoch, Arc::clone(&self.clock), sent))));
    }

    /// Extends the lease from now, as an applied renewal would.
    pub fn renew(&self) {
        if let Some(lease) = self.lease() {
            lease.extend(self.clock.now());
        }
    }

    /// Spawns a thread that renews the lease for as long as the cluster exists. As on a real node this is not an async
    /// task, because a slow SSH key exchange delays the runtime's timers.
    pub fn keep_renewed(self: &Arc<Self>) {
        let cluster = Arc::downgrade(self);
        std::thread::spawn(move || {
            while cluster.upgrade().map(|cluster| cluster.renew()).is_some() {
                std::thread::sleep(Duration::from_millis(500));
            }
        });
    }

    /// Applies an unnumbered command on behalf of the leader or an administrator.
    pub fn apply(&self, command: Command) -> SubmitOutcome {
        self.apply_as(CommandId::Unnumbered, "test", command)
    }

    pub fn apply_as(&self, id: CommandId, actor: &str, command: Command) -> SubmitOutcome {
        let mut last = self.last.lock().expect("no panic while applying");
        let mut state = State::clone(&self.state());
        let index = *last + 1;
        let wall =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |d| d.as_millis() as u64);
        let entry = Entry {
            time: LogTime(self.clock.now().boot / 1_000_000),
            wall: WallTime(wall),
            commands: vec![Envelope { id, actor: actor.into(), command }],
        };
        let previous = state.last_event_hash();
        let applied = state.apply(index, &entry);
        if let Some(archive) = self.archive.get() {
            archive.append(previous, applied.events);
        }
        let state = Arc::new(state);
        *last = index;
        self.state.store(Arc::clone(&state));
        if let Some(agent) = self.callbacks.get() {
            agent.reconcile(&state, &StateChange::Rows(applied.effects));
        }
        self.applied.send_replace(index);
        let reply = applied.replies.into_iter().next().expect("one reply per command");
        if let (CommandId::Node { number, .. }, Some(lease)) = (id, self.lease()) {
            lease.answered(number);
        }
        SubmitOutcome { index, reply }
    }
}

#[async_trait]
impl Cluster for LocalCluster {
    fn node(&self) -> NodeId {
        self.node
    }
    fn state(&self) -> Arc<State> {
        self.state.load_full()
    }
    fn applied(&self) -> watch::Receiver<LogIndex> {
        self.applied.subscribe()
    }
    fn lease(&self) -> Option<Arc<Lease>> {
        self.lease.borrow().clone()
    }
    fn lease_changes(&self) -> watch::Receiver<Option<Arc<Lease>>> {
        self.lease.subscribe()
    }
    async fn submit(
        &self,
        id: CommandId,
        actor: &str,
        command: Command,
        _deadline: Duration,
    ) -> Result<SubmitOutcome, SubmitError> {
        Ok(self.apply_as(id, actor, command))
    }
    async fn barrier(&self, _deadline: Duration) -> Result<LogIndex, Unavailable> {
        Ok(self.state().applied_index())
    }
    fn status(&self) -> Status {
        let applied_index = self.state().applied_index();
        Status {
            node: self.node,
            leader: Some(self.node),
            term: 1,
            last_log_index: applied_index,
            applied_index,
            voters: vec![self.node],
            learners: Vec::new(),
            quorum_ack_age_ms: Some(0),
            caught_up: true,
            trouble: Vec::new(),
            away: Vec::new(),
        }
    }
    fn set_callbacks(&self, agent: Arc<dyn NodeCallbacks>) {
        agent.reconcile(&self.state(), &StateChange::Everything);
        let _ = self.callbacks.set(agent);
    }
    async fn cuts_effective(&self, _nodes: &[NodeId], _index: LogIndex, _deadline: Duration) -> Vec<NodeId> {
        Vec::new()
    }
    async fn query_logins(&self, node: NodeId, question: LoginQuery, _deadline: Duration) -> Option<LoginReport> {
        self.callbacks.get().filter(|_| node == self.node())?.query_logins(question)
    }
    async fn report(&self, node: NodeId, asked_at: u64, _deadline: Duration) -> Option<NodeReport> {
        self.callbacks.get().filter(|_| node == self.node())?.report(asked_at)
    }

    async fn transfers(&self, node: NodeId, _deadline: Duration) -> Option<Vec<ActiveTransfer>> {
        self.callbacks.get().filter(|_| node == self.node()).map(|agent| agent.transfers())
    }
    async fn last_requests(&self, node: NodeId, _deadline: Duration) -> Option<Vec<LastRequest>> {
        self.callbacks.get().filter(|_| node == self.node()).map(|agent| agent.last_requests())
    }

    async fn probe(&self, _node: NodeId, sessions: Vec<SessionId>) -> Option<Vec<ProbeAnswer>> {
        match self.callbacks.get() {
            Some(agent) => Some(agent.probe(sessions).await),
            None => None,
        }
    }
}
