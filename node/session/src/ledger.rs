//! The node's side of quota accounting (protocol section 4 to rule 8.5).
//!
//! An account is the usage of one root folder, and an epoch is the lifetime of one node lease. The ledger drives one
//! [`flotilla_quota::QuotaEngine`], which holds the rules, per account and epoch. It also removes the staged uploads of
//! ended epochs, and scans accounts whose usage may be wrong. The node calls [`Ledger::reconcile`] after each applied
//! batch of Raft entries.
//!
//! A session uses the ledger as follows:
//!
//! 1. It calls [`Ledger::enter`] once, after this node has applied its `OpenSession` and before its first file
//!    operation. It calls [`Ledger::enter_folder`] before it first opens or changes a file in a mounted folder.
//! 2. It calls [`AccountHandle::before_change`] before every change to the storage. That call charges nothing.
//! 3. It reserves quota with a [`Charge`] for each upload, in-place growth or link. [`Charge::try_raise`] is the fast
//!    path, with one short lock. If that fails, [`Charge::raise`] waits up to about 10 s. A staged upload that is
//!    refused must be discarded at once.
//! 4. It calls [`Charge::publish`] after publishing an upload, or after each write that grew a file in place. It calls
//!    [`Charge::give_back`] after unlinking a staged file.
//! 5. It calls [`AccountHandle::begin_capture`] before removing or replacing a file, and [`CaptureGuard::measure_now`]
//!    before measuring the file's size. Then it frees the quota with [`CaptureGuard::credit`], or calls
//!    [`CaptureGuard::hold`] if the file is open on this node. If no quota can be freed, it drops the guard, and calls
//!    [`AccountHandle::mark`] if usage is over-counted.
//! 6. It reports operations that a scan can miss, with [`AccountHandle::begin_rename`], [`AccountHandle::begin_shrink`]
//!    and [`AccountHandle::begin_in_place_write`].
//! 7. It calls [`AccountHandle::leave`] after all jobs and charges have ended, and before `CloseSession`.

mod account;
pub(crate) mod captures;
mod charge;
mod charge_context;
mod credit;
mod driver;
mod fence;
mod first_grant;
mod inspect;
pub(crate) mod open_inodes;
mod parts;
mod progress;
mod recount;
mod scan;
mod scan_guards;
mod scan_live;
mod settle;
mod submit;
mod visit;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flotilla_cluster::{Cluster, Lease, StateChange};
use flotilla_model::{AccountId, Amount, Effect, LogIndex, SessionId, State, User, Username};
use flotilla_quota::EngineKey;
pub use flotilla_quota::QuotaError;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

pub use account::{AccountHandle, LimitBalance, RemainingQuota};
pub use charge::Charge;
pub use credit::{CaptureGuard, HeldCredit};
use driver::Driver;
pub use progress::Progress;
pub(crate) use scan::LeaseGuard;
pub use scan_guards::{InPlaceWriteGuard, MoveGuard};
pub(crate) use submit::counted;

use crate::storages::Storages;

/// The ledger's thresholds and timeouts. The defaults are those of `docs/protocol.md`.
#[derive(Clone, Debug)]
pub struct LedgerConfig {
    /// The interval at which usage changes are reported to the Raft log. A report is sent earlier once `settle_bytes`
    /// are unreported.
    pub settle_every: Duration,
    pub settle_bytes: i64,
    /// The time that a request waits for quota (protocol rule 5.3).
    pub wait_for_room: Duration,
    /// The timeout of one attempt to submit an idempotent command to the Raft log.
    pub submit_deadline: Duration,
    /// The interval between checks for accounts that need a scan.
    pub scan_every: Duration,
    /// Whether this node runs scans, which recount an account's usage from its stored files.
    pub scans: bool,
    /// The interval between scheduled scans of an account. Zero disables them.
    pub scan_interval: Duration,
    /// Whether scheduled scans cover all accounts. Otherwise they cover only accounts that have a quota and were used
    /// since their last scan.
    pub scans_all: bool,
    /// The time that a scan waits for the nodes that are using the account. An unreachable node has lost its lease by
    /// then.
    pub scan_answers: Duration,
}

impl Default for LedgerConfig {
    fn default() -> Self {
        LedgerConfig {
            settle_every: Duration::from_millis(500),
            settle_bytes: 64 << 20,
            wait_for_room: Duration::from_secs(10),
            submit_deadline: Duration::from_secs(5),
            scan_every: Duration::from_secs(1),
            scans: true,
            scan_interval: Duration::ZERO,
            scans_all: false,
            scan_answers: Duration::from_secs(15),
        }
    }
}

/// The reason why a session cannot use its account.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnterError {
    #[error("account {0} does not exist here")]
    NoAccount(AccountId),
    #[error("no session of this epoch is open on account {0}")]
    NoSession(AccountId),
    #[error("storage {0} is not configured on this node")]
    NoStorage(String),
    #[error("account cannot be inspected: {0}")]
    Unavailable(String),
    #[error("the folder cannot be entered: {0}")]
    NotEntered(String),
}

/// Identifies a session that starts to use a quota account. The values come from its applied `OpenSession` command.
#[derive(Clone)]
pub struct EnterRequest {
    pub session: SessionId,
    pub account: AccountId,
    pub username: Username,
    /// The Raft log index at which the user was created.
    pub incarnation: LogIndex,
    /// Tracks whether the session is stuck, that is, unable to finish any operation. Older uploads have priority when
    /// quota is short, but not if their session is stuck (protocol rule 5.2).
    pub progress: Arc<Progress>,
}

/// The quota ledger of a node. It is cheap to clone.
#[derive(Clone)]
pub struct Ledger {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    cluster: Arc<dyn Cluster>,
    storages: Arc<Storages>,
    config: LedgerConfig,
    runtime: tokio::runtime::Handle,
    engines: Mutex<BTreeMap<EngineKey, Arc<Driver>>>,
    /// The accounts whose quota engines the background task must update from the replicated state.
    touched: Mutex<BTreeSet<AccountId>>,
    touch: Notify,
    /// The quota engines that have changes to report to the Raft log.
    due: Mutex<BTreeSet<EngineKey>>,
    settle_now: Notify,
    /// The last replicated state passed to [`Ledger::reconcile`]. The quota engines have received the quota granted to
    /// all logins up to that state.
    seen: Mutex<Arc<State>>,
    /// The sessions that were granted quota at login, but have neither called [`Ledger::enter`] nor closed yet. Their
    /// quota engine already counts them as active.
    reserved: Mutex<BTreeMap<SessionId, EngineKey>>,
    /// A counter that rises whenever some node's lease may have ended. Each session must then check again for staged
    /// uploads of ended leases before it changes the storage (protocol rule 8.5).
    epoch_changes: AtomicU64,
    scans: scan::Candidates,
    recounts: recount::Recounts,
    stop: CancellationToken,
}

impl Ledger {
    /// Starts the ledger's tasks on the current runtime. They wait for the cluster's floor, because they remove files.
    pub fn start(cluster: Arc<dyn Cluster>, storages: Arc<Storages>, config: LedgerConfig) -> Self {
        let inner = Arc::new(Inner {
            cluster,
            storages,
            config,
            runtime: tokio::runtime::Handle::current(),
            engines: Mutex::default(),
            touched: Mutex::default(),
            touch: Notify::new(),
            due: Mutex::default(),
            settle_now: Notify::new(),
            seen: Mutex::default(),
            reserved: Mutex::default(),
            epoch_changes: AtomicU64::new(1),
            scans: scan::Candidates::default(),
            recounts: recount::Recounts::default(),
            stop: CancellationToken::new(),
        });
        inner.spawn_from_floor(watch::run);
        inner.spawn_from_floor(parts::expire);
        inner.spawn_from_floor(settle::run);
        inner.spawn_from_floor(scan::run);
        inner.spawn_from_floor(recount::run);
        inner.spawn_from_floor(recount::run_schedule);
        Ledger { inner }
    }

    /// Notifies the ledger of a newly applied Raft state, and queues the changed accounts for a background update.
    /// `NodeCallbacks::reconcile` calls this method, so it must return quickly.
    pub fn reconcile(&self, state: &Arc<State>, changed: &StateChange) {
        self.inner.take_first_grants(state, changed);
        match changed {
            StateChange::Everything => {
                self.inner.all_engines().iter().for_each(wait_for_running_charge);
                self.inner.epoch_changed();
            }
            StateChange::Rows(effects) => {
                for effect in effects {
                    match effect {
                        Effect::Account(account) => self.inner.account_changed(state, *account),
                        Effect::Node(_) => self.inner.epoch_changed(),
                        _ => {}
                    }
                }
            }
        }
    }

    /// Returns the quota to request in advance with a login's `OpenSession`. It is zero if the account is unlimited, if
    /// uploads are waiting for its quota, or if this node holds enough.
    pub fn wanted_at_open(&self, user: &User) -> Amount {
        self.inner.wanted_at_open(user)
    }

    /// Starts a session's use of its quota account. This node must have applied the session's `OpenSession`, under
    /// `lease`.
    ///
    /// The first use of a root folder with a quota counts its existing files. If that takes too long, a background scan
    /// counts them, and no quota is granted until then.
    pub async fn enter(&self, request: EnterRequest, lease: Arc<Lease>) -> Result<AccountHandle, EnterError> {
        account::enter(&self.inner, request, lease).await
    }

    /// Stops the ledger's tasks. Call it after all sessions have ended. Quota whose use is not yet reported to the Raft
    /// log stays charged until a scan.
    pub fn stop(&self) {
        self.inner.stop.cancel();
        // Each driver holds the ledger, so this breaks a reference cycle.
        self.inner.engines.lock().expect("no panic while locked").clear();
    }
}

/// Waits for any quota reservation in progress, which may still use the old limits. After this call, every reservation
/// obeys a new or lowered limit (protocol rule 4.4).
fn wait_for_running_charge(engine: &Arc<Driver>) {
    drop(engine.lock());
}

impl Inner {
    fn spawn_from_floor<F: Future<Output = ()> + Send + 'static>(self: &Arc<Self>, task: fn(Arc<Inner>) -> F) {
        self.runtime.spawn(flotilla_cluster::floor::then(Arc::clone(&self.cluster), task(Arc::clone(self))));
    }

    /// Handles a change of an account. It wakes no task on a node that does not use the account.
    fn account_changed(&self, state: &State, account: AccountId) {
        let (engines, own) = (self.engines_of(account), self.cluster.node());
        engines.iter().for_each(wait_for_running_charge);
        let is_holder = state.account(account).is_some_and(|row| row.holders.keys().any(|(node, _)| *node == own));
        if is_holder || !engines.is_empty() {
            self.schedule_reconcile(account);
        }
        self.scans.note(account);
    }

    fn touch(&self, account: AccountId) {
        self.schedule_reconcile(account);
        self.scans.note(account);
    }

    fn schedule_reconcile(&self, account: AccountId) {
        self.touched.lock().expect("no panic while locked").insert(account);
        self.touch.notify_one();
    }

    fn epoch_changed(&self) {
        self.epoch_changes.fetch_add(1, Ordering::AcqRel);
        self.touch_all();
        self.scans.note_all();
    }

    fn touch_all(&self) {
        let accounts: Vec<AccountId> = self.all_engines().iter().map(|engine| engine.key.account).collect();
        self.touched.lock().expect("no panic while locked").extend(accounts);
        self.touch.notify_one();
    }

    fn all_engines(&self) -> Vec<Arc<Driver>> {
        self.engines.lock().expect("no panic while locked").values().cloned().collect()
    }

    fn engine(&self, key: EngineKey) -> Option<Arc<Driver>> {
        self.engines.lock().expect("no panic while locked").get(&key).cloned()
    }

    fn engines_of(&self, account: AccountId) -> Vec<Arc<Driver>> {
        let first = EngineKey { account, node: self.cluster.node(), epoch: flotilla_model::Epoch(0), since: 0 };
        let engines = self.engines.lock().expect("no panic while locked");
        engines
            .range(first..)
            .take_while(|(key, _)| key.account == account)
            .map(|(_, engine)| Arc::clone(engine))
            .collect()
    }

    /// Queues a quota engine for the next usage report to the Raft log. With `at_once`, that report is sent
    /// immediately.
    fn schedule_settlement(&self, key: EngineKey, at_once: bool) {
        self.due.lock().expect("no panic while locked").insert(key);
        if at_once {
            self.settle_now.notify_one();
        }
    }
}
