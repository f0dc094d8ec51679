//! A cluster wrapper that a test can make lag, lose replies or lack a quorum. The real state machine decides all
//! commands.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::*;
use flotilla_model::command::AccountCommand;
use flotilla_model::reply::AccountRefusal;
use flotilla_model::{Command, CommandId, LogIndex, NodeId, Refusal, SessionId, State};
use tokio::sync::{Semaphore, watch};

/// A callback that runs before and after each `AddSlot` command, to compete for the user's session limit.
pub type Rival = Box<dyn FnMut(Moment) + Send>;

pub struct Between {
    pub inner: Arc<LocalCluster>,
    /// The state that the node sees until it applies or reads a newer one.
    stale: Mutex<Option<Arc<State>>>,
    pub no_quorum: AtomicBool,
    /// Whether the node's quota usage reports get no answer. `turned_away` counts those reports.
    pub no_settling: AtomicBool,
    pub turned_away: AtomicU32,
    /// A callback that runs directly after the next read of the replicated state, before the reader can use that state.
    pub ambush: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    /// The number of commands to apply without delivering their reply.
    pub lose_answers: AtomicU32,
    /// If set, the reply to each `OpenSession` waits for a permit of this semaphore.
    pub hold: Mutex<Option<Arc<Semaphore>>>,
    /// The number of upcoming quota requests to reject. Each fails as if its sequence number were too far ahead of the
    /// node's last answered command.
    pub far_grants: AtomicU32,
    /// How many more times to refuse the command with which the node confirms a new quota limit.
    pub refused_confirmations: AtomicU32,
    /// A competitor that acts directly before and after each `AddSlot` is applied. It also delays that command.
    pub rival: Mutex<Option<Rival>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    Before,
    Behind,
}

impl Between {
    pub fn new(inner: Arc<LocalCluster>) -> Arc<Self> {
        Arc::new(Between {
            inner,
            stale: Mutex::new(None),
            no_quorum: AtomicBool::new(false),
            no_settling: AtomicBool::new(false),
            turned_away: AtomicU32::new(0),
            ambush: Mutex::new(None),
            lose_answers: AtomicU32::new(0),
            hold: Mutex::new(None),
            far_grants: AtomicU32::new(0),
            refused_confirmations: AtomicU32::new(0),
            rival: Mutex::new(None),
        })
    }

    /// Freezes the node's view of the replicated state, until its next command or read barrier.
    pub fn lag(&self) {
        *self.stale.lock().unwrap() = Some(self.inner.state());
    }

    fn catch_up(&self) {
        *self.stale.lock().unwrap() = None;
    }

    pub fn hold_answers(&self) -> Arc<Semaphore> {
        let hold = Arc::new(Semaphore::new(0));
        *self.hold.lock().unwrap() = Some(Arc::clone(&hold));
        hold
    }

    fn let_rival_act(&self, command: &Command, moment: Moment) {
        if let (Command::AddSlot(_), Some(act)) = (command, self.rival.lock().unwrap().as_mut()) {
            act(moment);
        }
    }
}

#[async_trait]
impl Cluster for Between {
    fn node(&self) -> NodeId {
        self.inner.node()
    }
    fn state(&self) -> Arc<State> {
        let seen = self.stale.lock().unwrap().clone().unwrap_or_else(|| self.inner.state());
        let ambush = self.ambush.lock().unwrap().take();
        if let Some(act) = ambush {
            act();
        }
        seen
    }
    fn applied(&self) -> watch::Receiver<LogIndex> {
        self.inner.applied()
    }
    fn lease(&self) -> Option<Arc<Lease>> {
        self.inner.lease()
    }
    fn lease_changes(&self) -> watch::Receiver<Option<Arc<Lease>>> {
        self.inner.lease_changes()
    }
    async fn submit(
        &self,
        id: CommandId,
        actor: &str,
        command: Command,
        deadline: Duration,
    ) -> Result<SubmitOutcome, SubmitError> {
        if self.no_quorum.load(Ordering::SeqCst) {
            return Err(SubmitError::Unavailable("no leader".into()));
        }
        let settles = matches!(command, Command::Account(AccountCommand::Settle(_)));
        if settles && self.no_settling.load(Ordering::SeqCst) {
            self.turned_away.fetch_add(1, Ordering::SeqCst);
            return Err(SubmitError::Unknown("lost on the way".into()));
        }
        let less = |left: u32| left.checked_sub(1);
        let asks = matches!(command, Command::Account(AccountCommand::Grant(_)));
        if asks && self.far_grants.try_update(Ordering::SeqCst, Ordering::SeqCst, less).is_ok() {
            let refusal = Refusal::NumberTooFar { number: 5_000, window: 4_096 };
            return Ok(SubmitOutcome { index: self.inner.state().applied_index(), reply: Err(refusal) });
        }
        let confirms = matches!(command, Command::Account(AccountCommand::Confirm(_)));
        if confirms && self.refused_confirmations.try_update(Ordering::SeqCst, Ordering::SeqCst, less).is_ok() {
            let refusal = Refusal::Account(AccountRefusal::TooLarge);
            return Ok(SubmitOutcome { index: self.inner.state().applied_index(), reply: Err(refusal) });
        }
        let is_open = matches!(command, Command::OpenSession(_));
        if matches!(command, Command::AddSlot(_)) && self.rival.lock().unwrap().is_some() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        self.let_rival_act(&command, Moment::Before);
        let submitted = self.inner.submit(id, actor, command.clone(), deadline).await?;
        self.let_rival_act(&command, Moment::Behind);
        self.catch_up();
        let hold = self.hold.lock().unwrap().clone().filter(|_| is_open);
        if let Some(hold) = hold {
            hold.acquire().await.unwrap().forget();
        }
        if is_open && self.lose_answers.try_update(Ordering::SeqCst, Ordering::SeqCst, less).is_ok() {
            return Err(SubmitError::Unknown("the answer was lost".into()));
        }
        Ok(submitted)
    }
    async fn barrier(&self, deadline: Duration) -> Result<LogIndex, Unavailable> {
        if self.no_quorum.load(Ordering::SeqCst) {
            return Err(Unavailable("no leader".into()));
        }
        self.catch_up();
        self.inner.barrier(deadline).await
    }
    fn status(&self) -> Status {
        self.inner.status()
    }
    fn set_callbacks(&self, agent: Arc<dyn NodeCallbacks>) {
        self.inner.set_callbacks(agent);
    }
    async fn cuts_effective(&self, nodes: &[NodeId], index: LogIndex, deadline: Duration) -> Vec<NodeId> {
        self.inner.cuts_effective(nodes, index, deadline).await
    }
    /// Probes this node only. Other nodes are unreachable.
    async fn probe(&self, node: NodeId, sessions: Vec<SessionId>) -> Option<Vec<ProbeAnswer>> {
        if node == self.node() { self.inner.probe(node, sessions).await } else { None }
    }
}
