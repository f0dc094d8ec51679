//! The data that the state machine publishes to all other tasks: the state, the applied index, this node's lease, and
//! the reference point for entry timestamps.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use arc_swap::ArcSwap;
use flotilla_cluster::{Clock, Lease, NodeCallbacks, StateChange};
use flotilla_model::{Effect, LogIndex, LogTime, NodeId, State};
use tokio::sync::{Notify, watch};

use crate::lease::LeaseTracker;
use crate::roster::RosterStore;

/// The reference point from which a leader computes entry timestamps: the state's time and the local clock when the
/// term's first entry was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermBase {
    pub term: u64,
    pub time: LogTime,
    /// The value of CLOCK_BOOTTIME when the term's first entry was applied, in ns.
    pub boot: u64,
}

/// The current term and leader, as far as this node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    pub term: u64,
    pub leader: Option<NodeId>,
}

/// The state that a node's consensus tasks share.
pub struct Shared {
    pub node: NodeId,
    pub clock: Arc<dyn Clock>,
    pub leadership: watch::Sender<Leadership>,
    pub term_base: watch::Sender<Option<TermBase>>,
    pub lease: watch::Sender<Option<Arc<Lease>>>,
    /// The number of the last applied renewal of this node's current lease.
    pub renewed: watch::Sender<u64>,
    /// The number of entries since the last snapshot. `grown` wakes the task that triggers snapshots.
    pub grown_entries: AtomicU64,
    pub grown_bytes: AtomicU64,
    pub grown: Notify,
    /// Whether this node has caught up with a leader since its start.
    pub caught_up: AtomicBool,
    /// The fatal error that stopped openraft, such as a failed store.
    pub failed: watch::Sender<Option<String>>,
    /// The members and their keys.
    pub rosters: Arc<RosterStore>,
    #[cfg(feature = "simulation")]
    pub witness: crate::witness::Slot,
    state: ArcSwap<State>,
    applied: watch::Sender<LogIndex>,
    /// The applied index as of the last administrative change or snapshot.
    administered: watch::Sender<LogIndex>,
    callbacks: Mutex<Option<Arc<dyn NodeCallbacks>>>,
    lease_tracker: Mutex<LeaseTracker>,
}

impl Shared {
    pub fn new(node: NodeId, start: u64, clock: Arc<dyn Clock>, rosters: Arc<RosterStore>) -> Arc<Self> {
        Arc::new(Shared {
            node,
            lease_tracker: Mutex::new(LeaseTracker::new(node, start, Arc::clone(&clock))),
            clock,
            leadership: watch::Sender::default(),
            term_base: watch::Sender::new(None),
            lease: watch::Sender::new(None),
            renewed: watch::Sender::new(0),
            grown_entries: AtomicU64::new(0),
            grown_bytes: AtomicU64::new(0),
            grown: Notify::new(),
            caught_up: AtomicBool::new(false),
            failed: watch::Sender::new(None),
            rosters,
            #[cfg(feature = "simulation")]
            witness: Default::default(),
            state: ArcSwap::from_pointee(State::default()),
            applied: watch::Sender::new(0),
            administered: watch::Sender::new(0),
            callbacks: Mutex::new(None),
        })
    }

    pub fn state(&self) -> Arc<State> {
        self.state.load_full()
    }

    pub fn applied(&self) -> watch::Receiver<LogIndex> {
        self.applied.subscribe()
    }

    pub fn administered(&self) -> watch::Receiver<LogIndex> {
        self.administered.subscribe()
    }

    pub fn applied_index(&self) -> LogIndex {
        *self.applied.borrow()
    }

    pub fn leader(&self) -> Option<NodeId> {
        self.leadership.borrow().leader
    }

    /// Waits until a leader other than `than` is known.
    pub async fn led_by_another(&self, than: Option<NodeId>) {
        let is_another = |now: &Leadership| now.leader.is_some() && now.leader != than;
        if self.leadership.subscribe().wait_for(is_another).await.is_err() {
            std::future::pending().await
        }
    }

    pub fn callbacks(&self) -> Option<Arc<dyn NodeCallbacks>> {
        self.callbacks.lock().expect("no agent panics while it reconciles").clone()
    }

    pub fn lease_tracker(&self) -> MutexGuard<'_, LeaseTracker> {
        self.lease_tracker.lock().expect("no panic in the lease book")
    }

    /// Installs the callbacks that react to state changes, and calls `reconcile` once with the whole current state.
    /// This takes the same lock as [`Self::publish`], so the callbacks miss no change.
    pub fn set_callbacks(&self, callbacks: Arc<dyn NodeCallbacks>) {
        let mut slot = self.callbacks.lock().expect("no agent panics while it reconciles");
        callbacks.reconcile(&self.state(), &StateChange::Everything);
        *slot = Some(callbacks);
    }

    /// Makes a batch of applied entries visible. Safety depends on this order: publish the state, end revoked sessions,
    /// extend the lease, advance the applied index (protocol rule 1.2).
    pub fn publish(&self, state: State, index: LogIndex, changed: &StateChange) {
        let state = Arc::new(state);
        let before = self.state.swap(Arc::clone(&state));
        if touches_nodes(changed) {
            self.rosters.follow(&state);
        }
        if let Some(callbacks) = &*self.callbacks.lock().expect("no agent panics while it reconciles") {
            callbacks.reconcile(&state, changed);
        }
        let mut tracker = self.lease_tracker();
        if matches!(changed, StateChange::Everything) {
            tracker.observe_snapshot(&state);
        }
        tracker.settle(&self.lease, &self.renewed);
        drop(tracker);
        self.applied.send_replace(index);
        let is_routine = state.changes_after(before.last_event_number()).is_ok_and(|mut new| new.next().is_none());
        if !is_routine || matches!(changed, StateChange::Everything) {
            self.administered.send_replace(index);
        }
    }

    pub fn record_growth(&self, entries: u64, bytes: u64) {
        self.grown_entries.fetch_add(entries, Ordering::Relaxed);
        self.grown_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.grown.notify_one();
    }

    pub fn snapshot_taken(&self) {
        self.grown_entries.store(0, Ordering::Relaxed);
        self.grown_bytes.store(0, Ordering::Relaxed);
    }
}

fn touches_nodes(changed: &StateChange) -> bool {
    match changed {
        StateChange::Everything => true,
        StateChange::Rows(rows) => rows.iter().any(|effect| matches!(effect, Effect::Node(_))),
    }
}
