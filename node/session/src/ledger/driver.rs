//! Feeds events to a quota engine under one short lock, and executes the resulting actions.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use flotilla_cluster::Lease;
use flotilla_model::Reply;
use flotilla_model::command::AccountCommand;
use flotilla_quota::{Action, EngineKey, Event, ProposalKind, QuotaEngine, QuotaError};
use tokio::sync::{Notify, OnceCell, oneshot};

use super::Inner;

/// How long this node waits for running in-place writes before it confirms that a usage scan may start.
const WAIT_FOR_WRITES: Duration = Duration::from_secs(1);

type Decision = Result<(), QuotaError>;

pub(super) struct Driver {
    pub inner: Arc<Inner>,
    pub key: EngineKey,
    pub lease: Arc<Lease>,
    /// Notified after the quota engine has received a Raft command's reply, or was updated from the replicated state.
    pub changed: Notify,
    /// Set once the root folder has been checked for existing files, before the account's first use.
    pub inspected: OnceCell<()>,
    numbers: AtomicU64,
    state: Mutex<DriverState>,
}

struct DriverState {
    engine: QuotaEngine,
    waiters: HashMap<u64, oneshot::Sender<Decision>>,
}

/// A lock guard on the quota engine. Cluster state that is read under it is no older than the last `Ledger::reconcile`.
pub(super) struct EngineGuard<'a> {
    driver: &'a Arc<Driver>,
    state: MutexGuard<'a, DriverState>,
}

impl Driver {
    pub fn new(inner: Arc<Inner>, engine: QuotaEngine, lease: Arc<Lease>) -> Arc<Self> {
        let (key, (changed, inspected, waiters)) = (engine.key(), Default::default());
        let state = Mutex::new(DriverState { engine, waiters });
        Arc::new(Driver { inner, key, lease, changed, inspected, numbers: AtomicU64::new(1), state })
    }

    pub fn lock<'a>(self: &'a Arc<Self>) -> EngineGuard<'a> {
        EngineGuard { driver: self, state: self.state.lock().expect("no panic while a book is locked") }
    }

    pub fn on(self: &Arc<Self>, event: Event<'_>) {
        self.lock().on(event);
    }

    /// Returns a new id for an upload or a file removal.
    pub fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    pub fn reconcile(self: &Arc<Self>) {
        self.lock().reconcile();
    }

    /// Gives the quota engine a Raft command's reply, and then updates the engine from the replicated state.
    ///
    /// The engine may have delayed another command until this reply. Both steps run under one lock, so that a periodic
    /// usage report cannot overtake that command.
    pub fn on_reply(self: &Arc<Self>, kind: ProposalKind, reply: Option<&Reply>) {
        let mut locked = self.lock();
        locked.on(Event::Replied(kind, reply));
        locked.reconcile();
    }

    /// Submits a command to the Raft log, and passes the reply to the quota engine. It runs as its own task, since
    /// granted quota must reach the engine even if the requester is gone.
    async fn send(self: Arc<Self>, kind: ProposalKind, command: AccountCommand) {
        let inner = &self.inner;
        let reply = match kind {
            ProposalKind::Grant => {
                inner.submit_numbered(&self.lease, command, |number| self.on(Event::Numbered(number))).await
            }
            ProposalKind::Settlement => inner.submit_settlement(&self.lease, command).await,
            ProposalKind::Notice => inner.submit_numbered(&self.lease, command, drop).await,
            ProposalKind::FinalSettlement => inner.submit_unnumbered(command).await,
        };
        if kind == ProposalKind::FinalSettlement && reply.is_none() {
            tokio::time::sleep(inner.config.submit_deadline).await;
        }
        if !inner.stop.is_cancelled() {
            self.on_reply(kind, reply.as_ref());
        }
    }
}

impl EngineGuard<'_> {
    pub fn engine(&self) -> &QuotaEngine {
        &self.state.engine
    }

    /// Feeds an event to the engine and executes its actions. Returns those that the caller must handle.
    pub fn on(&mut self, event: Event<'_>) -> Vec<Action> {
        let actions = self.state.engine.on(event);
        actions.into_iter().filter_map(|action| self.execute(action)).collect()
    }

    /// Returns a receiver for the decision on the upload's next quota request.
    pub fn expect_decision(&mut self, upload: u64) -> oneshot::Receiver<Decision> {
        let (asker, decision) = oneshot::channel();
        self.state.waiters.insert(upload, asker);
        decision
    }

    pub fn withdraw(&mut self, upload: u64) {
        if self.state.waiters.remove(&upload).is_some() {
            self.on(Event::Withdraw(upload));
        }
    }

    fn reconcile(&mut self) {
        self.on(Event::Reconcile(&self.driver.inner.seen()));
        self.driver.changed.notify_waiters();
    }

    fn execute(&mut self, action: Action) -> Option<Action> {
        let (driver, inner) = (self.driver, &self.driver.inner);
        match action {
            Action::Charged | Action::RunsLow(_) | Action::Settle(_) => return Some(action),
            Action::Decided { upload, outcome } => _ = self.state.waiters.remove(&upload)?.send(outcome),
            Action::Propose(kind, command) => _ = inner.runtime.spawn(Arc::clone(driver).send(kind, command)),
            Action::SettlementDue { at_once } => {
                let is_much = self.engine().unsettled().stored().bytes >= inner.config.settle_bytes;
                inner.schedule_settlement(driver.key, at_once || is_much);
            }
            Action::Reconcile => inner.schedule_reconcile(driver.key.account),
            Action::AwaitWrites(scan) => {
                let driver = Arc::clone(driver);
                inner.runtime.spawn(async move {
                    tokio::time::sleep(WAIT_FOR_WRITES).await;
                    driver.on(Event::WritesAwaited(scan));
                });
            }
        }
        None
    }
}
