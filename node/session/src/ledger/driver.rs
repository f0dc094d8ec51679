//! Feeds events to a quota engine under one short lock, and executes the resulting actions.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use flotilla_book::{Action, EngineKey, Event, ProposalKind, QuotaEngine, QuotaError};
use flotilla_cluster::Lease;
use flotilla_model::Reply;
use flotilla_model::command::AccountCommand;
use tokio::sync::{Notify, OnceCell, oneshot};

use super::Inner;

/// A scan's confirmation waits this long for writes in place that began before it.
const WAIT_FOR_WRITES: Duration = Duration::from_secs(1);

type Decision = Result<(), QuotaError>;

pub(super) struct Driver {
    pub inner: Arc<Inner>,
    pub key: EngineKey,
    pub lease: Arc<Lease>,
    /// Notified after the engine has received a reply or reconciled with the state.
    pub changed: Notify,
    /// Set once the root has been inspected before its first use.
    pub inspected: OnceCell<()>,
    numbers: AtomicU64,
    desk: Mutex<Desk>,
}

struct Desk {
    book: QuotaEngine,
    askers: HashMap<u64, oneshot::Sender<Decision>>,
}

/// A lock guard on the quota engine. Cluster state that is read under it is no older than the last `Ledger::reconcile`.
pub(super) struct Turn<'a> {
    driver: &'a Arc<Driver>,
    desk: MutexGuard<'a, Desk>,
}

impl Driver {
    pub fn new(inner: Arc<Inner>, book: QuotaEngine, lease: Arc<Lease>) -> Arc<Self> {
        let (key, (changed, inspected, askers)) = (book.key(), Default::default());
        let desk = Mutex::new(Desk { book, askers });
        Arc::new(Driver { inner, key, lease, changed, inspected, numbers: AtomicU64::new(1), desk })
    }

    pub fn lock<'a>(self: &'a Arc<Self>) -> Turn<'a> {
        Turn { driver: self, desk: self.desk.lock().expect("no panic while a book is locked") }
    }

    pub fn on(self: &Arc<Self>, event: Event<'_>) {
        self.lock().on(event);
    }

    /// Returns a new id for an upload or a capture.
    pub fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    pub fn look(self: &Arc<Self>) {
        self.lock().look();
    }

    /// Feeds a proposal's reply to the engine, and reconciles under the same lock. So a command that was waiting for
    /// the reply is sent before a settlement can take its place.
    pub fn heard(self: &Arc<Self>, errand: ProposalKind, reply: Option<&Reply>) {
        let mut turn = self.lock();
        turn.on(Event::Replied(errand, reply));
        turn.look();
    }

    /// Submits a proposal and feeds back its reply. It runs as a task, since a grant must reach the engine even if the
    /// requester is gone.
    async fn send(self: Arc<Self>, errand: ProposalKind, command: AccountCommand) {
        let inner = &self.inner;
        let reply = match errand {
            ProposalKind::Grant => {
                inner.submit_owed(&self.lease, command, |number| self.on(Event::Numbered(number))).await
            }
            ProposalKind::Settlement => inner.submit_parcel(&self.lease, command).await,
            ProposalKind::Notice => inner.submit_owed(&self.lease, command, drop).await,
            ProposalKind::FinalSettlement => inner.submit_plain(command).await,
        };
        if errand == ProposalKind::FinalSettlement && reply.is_none() {
            tokio::time::sleep(inner.config.submit_deadline).await;
        }
        if !inner.stop.is_cancelled() {
            self.heard(errand, reply.as_ref());
        }
    }
}

impl Turn<'_> {
    pub fn book(&self) -> &QuotaEngine {
        &self.desk.book
    }

    /// Feeds an event to the engine and executes its actions. Returns those that the caller must handle.
    pub fn on(&mut self, event: Event<'_>) -> Vec<Action> {
        let actions = self.desk.book.on(event);
        actions.into_iter().filter_map(|action| self.carry_out(action)).collect()
    }

    /// Returns a receiver for the decision on the upload's next quota request.
    pub fn expect_decision(&mut self, upload: u64) -> oneshot::Receiver<Decision> {
        let (asker, decision) = oneshot::channel();
        self.desk.askers.insert(upload, asker);
        decision
    }

    pub fn withdraw(&mut self, upload: u64) {
        if self.desk.askers.remove(&upload).is_some() {
            self.on(Event::Withdraw(upload));
        }
    }

    fn look(&mut self) {
        self.on(Event::Reconcile(&self.driver.inner.seen()));
        self.driver.changed.notify_waiters();
    }

    fn carry_out(&mut self, action: Action) -> Option<Action> {
        let (driver, inner) = (self.driver, &self.driver.inner);
        match action {
            Action::Charged | Action::RunsLow(_) | Action::Settle(_) => return Some(action),
            Action::Decided { upload, outcome } => _ = self.desk.askers.remove(&upload)?.send(outcome),
            Action::Propose(errand, command) => _ = inner.runtime.spawn(Arc::clone(driver).send(errand, command)),
            Action::SettlementDue { at_once } => {
                let is_much = self.book().unsettled().stored().bytes >= inner.config.settle_bytes;
                inner.book_is_due(driver.key, at_once || is_much);
            }
            Action::Reconcile => inner.look_again(driver.key.account),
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
