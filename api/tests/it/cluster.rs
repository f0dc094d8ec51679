//! An in-memory cluster with injectable faults: no quorum, lost replies, and nodes that do not confirm closing revoked
//! sessions.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::login_monitor::{LoginQuery, LoginReport};
use flotilla_cluster::report::NodeReport;
use flotilla_cluster::{
    ActiveTransfer, Clock, Clocks, Cluster, Lease, LocalCluster, ManageError, NodeCallbacks, ProbeAnswer, Status,
    SubmitError, SubmitOutcome, SystemClock, Unavailable,
};
use flotilla_model::command::OpenSession;
use flotilla_model::{Command, CommandId, CommandOutput, LogIndex, NodeId, SessionId, State, Username};
use tokio::sync::watch;

/// A clock that runs ahead of the system clock by an adjustable number of nanoseconds.
#[derive(Default)]
pub struct Ahead(pub AtomicU64);

impl Clock for Ahead {
    fn now(&self) -> Clocks {
        let (now, ahead) = (SystemClock.now(), self.0.load(Ordering::Acquire));
        Clocks { boot: now.boot + ahead, raw: now.raw + ahead }
    }
}

type Door = Box<dyn Fn(LoginQuery) -> Option<LoginReport> + Send>;

pub struct Switched {
    pub local: Arc<LocalCluster>,
    /// The cluster's clock, which tests can advance by a number of nanoseconds.
    pub clock: Arc<Ahead>,
    pub no_quorum: AtomicBool,
    /// Simulates an undetected loss of quorum, in which reads wait until their deadline.
    pub silent: AtomicBool,
    /// The number of changes to accept before the quorum is lost.
    pub changes_left: Mutex<Option<u32>>,
    /// If set, commands are applied but their replies are lost, so the proposer does not learn the outcome.
    pub lose_answers: AtomicBool,
    /// The nodes that never confirm closing revoked sessions.
    pub unconfirmed: Mutex<Vec<NodeId>>,
    /// The nodes that were most recently asked to confirm closing revoked sessions.
    pub asked: Mutex<Vec<NodeId>>,
    /// The transfers that the node reports, or `None` for no response.
    pub transfers: Mutex<Option<Vec<ActiveTransfer>>>,
    /// The time of each session's last request, as the fake node reports it. `None` simulates no report.
    pub last_requests: Mutex<Option<Vec<flotilla_cluster::LastRequest>>>,
    /// For each node, a function that answers queries about refused logins and bans. A node without an entry does not
    /// respond.
    pub doors: Mutex<BTreeMap<NodeId, Door>>,
    /// The voters and learners to report in the cluster status. With `None`, this node is the only member.
    pub members: Mutex<Option<(Vec<NodeId>, Vec<NodeId>)>>,
    /// The number of read barriers requested so far.
    pub barriers: watch::Sender<u64>,
    /// Simulates a write that races with a request. If set to `(n, command)`, the cluster applies `command` right after
    /// the state has been read `n + 1` more times.
    pub behind_look: Mutex<Option<(u32, Command)>>,
}

impl Switched {
    pub fn start() -> Arc<Switched> {
        let clock = Arc::new(Ahead::default());
        Arc::new(Switched {
            local: LocalCluster::start_with(Arc::clone(&clock) as Arc<dyn Clock>),
            clock,
            no_quorum: AtomicBool::new(false),
            silent: AtomicBool::new(false),
            changes_left: Mutex::default(),
            lose_answers: AtomicBool::new(false),
            unconfirmed: Mutex::default(),
            asked: Mutex::default(),
            transfers: Mutex::new(Some(Vec::new())),
            last_requests: Mutex::default(),
            doors: Mutex::default(),
            members: Mutex::default(),
            barriers: watch::Sender::new(0),
            behind_look: Mutex::default(),
        })
    }

    /// Opens a session in the replicated state, as if the user had logged in over SFTP.
    pub fn open_session(&self, username: &str) -> SessionId {
        let name = Username::parse(username).expect("a name");
        let state = self.state();
        let user = state.user(&name).expect("the user").clone();
        let open = OpenSession {
            username: name,
            incarnation: user.incarnation,
            credential_revision: user.credential_revision,
            remote: "192.0.2.7:50000".into(),
            protocol: "SFTP".into(),
            method: "password".into(),
            ahead: flotilla_model::Amount::ZERO,
            handshake: None,
        };
        let id = self.lease().expect("a lease").number();
        match self.local.apply_as(id, "node 1", Command::OpenSession(open)).reply {
            Ok(CommandOutput::Opened { session }) => session,
            other => panic!("not opened: {other:?}"),
        }
    }

    fn count_change(&self) {
        let mut left = self.changes_left.lock().expect("no panic while held");
        match *left {
            Some(0) => self.no_quorum.store(true, Ordering::Release),
            Some(more) => *left = Some(more - 1),
            None => {}
        }
    }

    fn has_quorum(&self) -> Result<(), Unavailable> {
        if self.no_quorum.load(Ordering::Acquire) { Err(Unavailable("switched off".into())) } else { Ok(()) }
    }

    fn answers(&self) -> Result<(), ManageError> {
        let lost = self.lose_answers.load(Ordering::Acquire);
        if lost { Err(ManageError::Unknown("switched off".into())) } else { Ok(()) }
    }
}

#[async_trait]
impl Cluster for Switched {
    fn node(&self) -> NodeId {
        self.local.node()
    }
    fn state(&self) -> Arc<State> {
        let state = self.local.state();
        let mut behind = self.behind_look.lock().expect("no panic while held");
        match behind.take() {
            Some((0, command)) => _ = self.local.apply(command),
            Some((before, command)) => *behind = Some((before - 1, command)),
            None => {}
        }
        state
    }
    fn applied(&self) -> watch::Receiver<LogIndex> {
        self.local.applied()
    }
    fn lease(&self) -> Option<Arc<Lease>> {
        self.local.lease()
    }
    fn lease_changes(&self) -> watch::Receiver<Option<Arc<Lease>>> {
        self.local.lease_changes()
    }
    async fn submit(
        &self,
        id: CommandId,
        actor: &str,
        command: Command,
        deadline: Duration,
    ) -> Result<SubmitOutcome, SubmitError> {
        self.count_change();
        self.has_quorum().map_err(|error| SubmitError::Unavailable(error.0))?;
        let answer = self.local.submit(id, actor, command, deadline).await;
        if self.lose_answers.load(Ordering::Acquire) {
            return Err(SubmitError::Unknown("switched off".into()));
        }
        answer
    }
    async fn barrier(&self, deadline: Duration) -> Result<LogIndex, Unavailable> {
        if self.silent.load(Ordering::Acquire) {
            tokio::time::sleep(deadline).await;
            return Err(Unavailable("nobody answered in time".into()));
        }
        self.has_quorum()?;
        self.barriers.send_modify(|count| *count += 1);
        self.local.barrier(deadline).await
    }
    fn status(&self) -> Status {
        let leader = self.has_quorum().is_ok().then(|| self.local.node());
        let status = Status { leader, ..self.local.status() };
        match self.members.lock().expect("no panic while held").clone() {
            // Treat every live node as caught up.
            Some((voters, learners)) => Status { voters, learners, last_log_index: 0, ..status },
            None => status,
        }
    }
    fn set_callbacks(&self, agent: Arc<dyn NodeCallbacks>) {
        self.local.set_callbacks(agent);
    }
    async fn cuts_effective(&self, nodes: &[NodeId], _index: LogIndex, _deadline: Duration) -> Vec<NodeId> {
        *self.asked.lock().expect("no panic while held") = nodes.to_vec();
        let silent = self.unconfirmed.lock().expect("no panic while held");
        nodes.iter().filter(|node| silent.contains(node)).copied().collect()
    }
    async fn query_logins(&self, node: NodeId, question: LoginQuery, _deadline: Duration) -> Option<LoginReport> {
        self.doors.lock().expect("no panic while held").get(&node).and_then(|door| door(question))
    }
    async fn report(&self, node: NodeId, asked_at: u64, deadline: Duration) -> Option<NodeReport> {
        self.local.report(node, asked_at, deadline).await
    }

    async fn transfers(&self, _node: NodeId, _deadline: Duration) -> Option<Vec<ActiveTransfer>> {
        self.transfers.lock().expect("no panic while held").clone()
    }
    async fn last_requests(&self, _node: NodeId, _deadline: Duration) -> Option<Vec<flotilla_cluster::LastRequest>> {
        self.last_requests.lock().expect("no panic while held").clone()
    }
    async fn transfer(&self, to: Option<NodeId>, _deadline: Duration) -> Result<NodeId, ManageError> {
        self.answers().map(|()| to.unwrap_or(self.local.node()))
    }
    async fn storages(&self, _: NodeId, _: flotilla_cluster::StorageRequest, _: Duration) -> Option<Vec<String>> {
        Some(Vec::new())
    }
    async fn drain(&self, _node: NodeId, _deadline: Duration) -> Result<(), ManageError> {
        self.answers()
    }
    async fn probe(&self, node: NodeId, sessions: Vec<SessionId>) -> Option<Vec<ProbeAnswer>> {
        self.local.probe(node, sessions).await
    }
}
