//! The interface to consensus for the front ends, the session core and the admin API.
//!
//! A [`Cluster`] lets callers submit a command, read the state after a barrier, and watch for changes. No openraft,
//! sled or tonic type appears here.

mod archive;
pub mod clock;
pub mod floor;
pub mod groups;
pub mod lease;
pub mod local;
pub mod login_monitor;
pub mod report;
mod retry;
pub mod voters;

use std::sync::Arc;

pub use archive::EventArchive;
use async_trait::async_trait;
pub use clock::{Clock, Clocks, SystemClock};
use flotilla_model::{Command, CommandId, Effect, LogIndex, NodeId, Reply, RequestId, SessionId, State};
pub use lease::{Lease, LeaseLost};
pub use local::LocalCluster;
use login_monitor::{LoginQuery, LoginReport};
pub use retry::{RetriedCommand, RetryError, RetryPolicy};
use tokio::sync::watch;
pub use voters::{promotion, voter_notes};

/// Returns a node's TLS server name. The node's identity comes from the URI, not from this name.
pub fn node_dns(node: u64) -> String {
    format!("node-{node}.flotilla.invalid")
}

/// A command's reply, with the index at which it was applied.
#[derive(Clone, Debug)]
pub struct SubmitOutcome {
    pub index: LogIndex,
    pub reply: Reply,
}

/// The reason why a command got no reply.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SubmitError {
    /// The command was not applied and never will be.
    #[error("no quorum: {0}")]
    Unavailable(String),
    /// The command may have been applied, or may be applied later. A retry under the same id returns the outcome.
    #[error("outcome unknown: {0}")]
    Unknown(String),
    #[error("this node is shutting down")]
    Closed,
}

impl SubmitError {
    pub fn is_definite(&self) -> bool {
        !matches!(self, SubmitError::Unknown(_))
    }
}

/// No quorum confirmed a read in time. The result is unknown, so callers must not treat this as a denial.
#[derive(Clone, Debug, thiserror::Error)]
#[error("no quorum: {0}")]
pub struct Unavailable(pub String);

/// The error of an operator's request to a node.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ManageError {
    /// No node was available to carry out the request. It had no effect and may be retried.
    #[error("{0}")]
    Unavailable(String),
    /// The request may have taken effect, or may take effect later.
    #[error("outcome unknown: {0}")]
    Unknown(String),
    /// The request cannot be carried out.
    #[error("{0}")]
    Refused(String),
}

/// A node's view of its consensus group, for `/readyz`, status and metrics. No decision depends on it.
#[derive(Clone, Debug, Default)]
pub struct Status {
    pub node: NodeId,
    pub leader: Option<NodeId>,
    pub term: u64,
    pub last_log_index: LogIndex,
    pub applied_index: LogIndex,
    pub voters: Vec<NodeId>,
    pub learners: Vec<NodeId>,
    /// Milliseconds since a quorum acknowledged this leader; `None` on followers.
    pub quorum_ack_age_ms: Option<u64>,
    /// Whether this node has caught up since its start and needs no snapshot.
    pub caught_up: bool,
    /// Human-readable problems that keep this node out of the cluster: a peer refuses its store, its store has
    /// failed, or a clock is wrong.
    pub trouble: Vec<String>,
    /// Members that have not answered this node for some seconds.
    pub away: Vec<NodeId>,
}

/// The part of the replicated state that changed since the last call of [`NodeCallbacks::reconcile`]. After a snapshot
/// or a restart, everything counts as changed.
#[derive(Clone, Debug)]
pub enum StateChange {
    Rows(Vec<Effect>),
    Everything,
}

/// The result of checking whether a session is still alive. Another node requests the check when a login reaches the
/// user's session limit (protocol rule 2.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum ProbeAnswer {
    /// The client responded, or a file operation of the session is running.
    Alive,
    /// The session is closing or was found dead. Its close is in the log or in flight.
    Closing,
    /// This node has no such session.
    Gone,
}

/// A file that a session is reading or writing. For display only.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ActiveTransfer {
    pub session: SessionId,
    /// `false` for a download.
    pub upload: bool,
    /// The start time, in Unix milliseconds by the node's clock.
    pub started_at: u64,
    /// The bytes transferred so far.
    pub size: u64,
    /// The path as the client sees it.
    pub path: String,
}

/// The time of a session's last client request. For display only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct LastRequest {
    pub session: SessionId,
    /// Unix milliseconds, by the node's clock.
    pub at: u64,
}

/// The callbacks through which the cluster notifies the node of state changes, in log order, and passes on queries from
/// its peers.
#[async_trait]
pub trait NodeCallbacks: Send + Sync + 'static {
    /// Brings the node, such as its running sessions, in line with the replicated state.
    ///
    /// The cluster calls this after every applied batch, snapshot install and restart, **before** a renewal in that
    /// batch extends the lease. It must not await, and may block only on short locks.
    fn reconcile(&self, state: &Arc<State>, changed: &StateChange);

    /// Handles a request about this node's storages. Returns the remaining problems, one line each.
    async fn storages(&self, _request: StorageRequest) -> Vec<String> {
        Vec::new()
    }

    /// Queries this node's login monitor. Returns `None` if the node has none.
    fn query_logins(&self, _question: LoginQuery) -> Option<LoginReport> {
        None
    }

    /// Checks whether these local sessions are still alive, for a login that reached the session limit on another node.
    /// Takes at most 2.5 s.
    async fn probe(&self, sessions: Vec<SessionId>) -> Vec<ProbeAnswer>;

    /// Waits until the client of a local session sends something or has stalled (protocol rule 11.3). Takes at most 7 s.
    async fn has_stalled(&self, _session: SessionId) -> bool {
        false
    }

    /// Returns whether a session on this node has downloaded or written a version of a file (protocol rule 11.12).
    fn has_seen(&self, _version: SeenVersion) -> bool {
        false
    }

    /// Returns this node's report, or `None` while it starts. `asked_at` is the asker's time in Unix milliseconds. The
    /// report's intervals are aligned to it, so that the reports of nodes with different clocks can be summed.
    fn report(&self, _asked_at: u64) -> Option<report::NodeReport> {
        None
    }

    /// Returns this node's active transfers, at most [`MAX_TRANSFERS`].
    fn transfers(&self) -> Vec<ActiveTransfer> {
        Vec::new()
    }

    /// Returns the time of each local session's last request, for at most [`MAX_LAST_REQUESTS`] sessions.
    fn last_requests(&self) -> Vec<LastRequest> {
        Vec::new()
    }
}

/// The maximum number of transfers that one node reports.
pub const MAX_TRANSFERS: usize = 10_000;
/// The maximum number of [`LastRequest`] rows that one node reports, which is 2 MB.
pub const MAX_LAST_REQUESTS: usize = 100_000;

/// The cluster as the rest of the node sees it.
#[async_trait]
pub trait Cluster: Send + Sync + 'static {
    fn node(&self) -> NodeId;

    /// Returns this node's copy of the replicated state. The copy may lag, so an authorization check must call
    /// [`Cluster::barrier`] first, or be made by the state machine itself.
    fn state(&self) -> Arc<State>;

    /// Watches the applied index. It changes with every batch, after [`NodeCallbacks::reconcile`].
    fn applied(&self) -> watch::Receiver<LogIndex>;

    /// Like [`Cluster::applied`], but need only change with administrative events. Logins then do not wake its
    /// watchers.
    fn administered(&self) -> watch::Receiver<LogIndex> {
        self.applied()
    }

    /// Returns the lease of the current epoch, if there is one. A session retains the lease that it was opened under.
    fn lease(&self) -> Option<Arc<Lease>>;
    fn lease_changes(&self) -> watch::Receiver<Option<Arc<Lease>>>;

    /// Proposes a command and waits until it is applied **on this node**. Retries under the same id within `deadline`.
    ///
    /// The admin API passes [`CommandId::Request`]. A node's own commands go through `submit_with_retry`.
    async fn submit(
        &self,
        id: CommandId,
        actor: &str,
        command: Command,
        deadline: std::time::Duration,
    ) -> Result<SubmitOutcome, SubmitError>;

    /// Waits for a linearizable read. Afterwards [`Cluster::state`] includes every change acknowledged before the call.
    ///
    /// This takes one round trip on an idle node. Callers that arrive during a round share the next one.
    async fn barrier(&self, deadline: std::time::Duration) -> Result<LogIndex, Unavailable>;

    /// Like [`Cluster::barrier`], for making sure that the state is current before a login or token is refused. Quorum
    /// rounds that only such callers need are at least 20 ms apart (protocol rule 3.4).
    async fn refusal_barrier(&self, deadline: std::time::Duration) -> Result<LogIndex, Unavailable> {
        self.barrier(deadline).await
    }

    fn status(&self) -> Status;

    /// Installs the node's callbacks, and immediately reconciles with [`StateChange::Everything`]. Call this only once.
    fn set_callbacks(&self, agent: Arc<dyn NodeCallbacks>);

    /// Waits until `nodes` have terminated the sessions that log entries up to `index` revoked. Returns the nodes that
    /// did not confirm this in time (protocol rule 3.3).
    async fn cuts_effective(&self, nodes: &[NodeId], index: LogIndex, deadline: std::time::Duration) -> Vec<NodeId>;

    /// Transfers leadership to the voter `to`, or by default to the voter with the longest log. Returns the new leader.
    async fn transfer(&self, to: Option<NodeId>, _deadline: std::time::Duration) -> Result<NodeId, ManageError> {
        match to {
            Some(to) if to != self.node() => Err(ManageError::Refused(format!("there is no node {to}"))),
            _ => Ok(self.node()),
        }
    }

    /// Makes a node's process drain and exit, as SIGTERM does. Returns once the drain has begun.
    async fn drain(&self, node: NodeId, _deadline: std::time::Duration) -> Result<(), ManageError> {
        Err(ManageError::Refused(format!("node {node} has no process to drain")))
    }

    /// Calls [`NodeCallbacks::storages`] on any node. Returns `None` if the node times out or is unreachable.
    async fn storages(
        &self,
        _node: NodeId,
        _request: StorageRequest,
        _deadline: std::time::Duration,
    ) -> Option<Vec<String>> {
        None
    }

    /// Queries a node's login monitor. Returns `None` if the node times out or is unreachable.
    async fn query_logins(
        &self,
        _node: NodeId,
        _question: LoginQuery,
        _deadline: std::time::Duration,
    ) -> Option<LoginReport> {
        None
    }

    /// Calls [`EventArchive::answer`] on any node. Returns `None` if the node times out or is unreachable.
    async fn ask_archive(&self, _node: NodeId, _request: Vec<u8>, _deadline: std::time::Duration) -> Option<Vec<u8>> {
        None
    }

    /// Calls [`NodeCallbacks::report`] on any node. Returns `None` if the node times out or is unreachable.
    async fn report(
        &self,
        _node: NodeId,
        _asked_at: u64,
        _deadline: std::time::Duration,
    ) -> Option<report::NodeReport> {
        None
    }

    /// Returns a node's active transfers, or `None` if the node times out or is unreachable.
    async fn transfers(&self, _node: NodeId, _deadline: std::time::Duration) -> Option<Vec<ActiveTransfer>> {
        None
    }

    /// Calls [`NodeCallbacks::last_requests`] on any node. Returns `None` if the node times out or is unreachable.
    async fn last_requests(&self, _node: NodeId, _deadline: std::time::Duration) -> Option<Vec<LastRequest>> {
        None
    }

    /// Asks `node` whether these sessions are still alive (protocol rule 2.5). Returns `None` if the node times out or
    /// is unreachable.
    async fn probe(&self, node: NodeId, sessions: Vec<SessionId>) -> Option<Vec<ProbeAnswer>>;

    /// Calls [`NodeCallbacks::has_stalled`] on the session's node. Without an answer the client counts as stalled.
    async fn has_stalled(&self, _session: SessionId) -> bool {
        false
    }

    /// Calls [`NodeCallbacks::has_seen`] on any node. Returns `false` if the node does not answer.
    async fn has_seen(&self, _node: NodeId, _version: SeenVersion) -> bool {
        false
    }
}

/// A digest of a user and of one version of a file.
pub type SeenVersion = [u8; 16];

/// Generates a UUIDv7 request id from the current time, for a caller that supplied none.
pub fn new_request_id() -> RequestId {
    let ms = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |d| d.as_millis())
        & 0xffff_ffff_ffff;
    let mut random = [0u8; 10];
    let mut filled = 0;
    while filled < random.len() {
        match rustix::rand::getrandom(&mut random[filled..], rustix::rand::GetRandomFlags::empty()) {
            Ok(n) => filled += n,
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => unreachable!("getrandom cannot fail on a kernel with openat2: {error}"),
        }
    }
    let mut low = [0u8; 16];
    low[6..].copy_from_slice(&random);
    let low = u128::from_be_bytes(low);
    let version = (low & !(0xf << 76)) | (7 << 76);
    let variant = (version & !(0b11 << 62)) | (0b10 << 62);
    RequestId((ms << 80) | variant)
}

/// An operator's request about one node's configured storages.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub enum StorageRequest {
    Status,
    RestoreMarker { name: flotilla_model::StorageName, force: bool },
}
