//! A model of the lease that allows a node to serve sessions (protocol section 1). One of three replicas holds a lease,
//! and any of them may lead. Their clocks run at different rates.
//!
//! Property: once the committed log has ended a lease, no session under it passes its lease check. Other sessions may
//! already have taken their places under `max_sessions`.
//!
//! Real code under test: `State::apply`, `LeaseTracker`, `due_expiry`, and the lease's own expiry check.
//!
//! Bounds: [`Budget`] limits terms, renewals, registrations, restarts, snapshots, duplicated messages and true time.
//! Time advances in coarse steps, and also to the exact microsecond at which a lease ends or a leader may expire it.
//! Loss, delay, reordering and pauses are unbounded. Each of a machine's two clocks has its own rate. On a suspended
//! machine only `CLOCK_BOOTTIME` advances.

mod step;
mod variant;

use std::sync::Arc;

use flotilla_cluster::lease::{EXPIRY_NS, TTL_MS};
use flotilla_cluster::{Clock, Clocks};
use flotilla_model::command::{Expire, Renew};
use flotilla_model::{Command, Envelope, Epoch, NodeId};
use flotilla_raft::testing::{FrozenLease, FrozenTracker, LeaseTracker};
use stateright::{Model, Property};
pub use variant::Variant;

use crate::logs::{LogCache, ToEnvelope, cluster, register, unnumbered};

pub const HOLDER: NodeId = NodeId(1);
/// The id of the node's first lease, which is the log index of the entry that registered it.
const FIRST_EPOCH: u64 = 5;
/// The initial value of `CLOCK_BOOTTIME`, in nanoseconds. It is far from zero and from [`RAW`], where
/// `CLOCK_MONOTONIC_RAW` starts.
const BOOT: u64 = 20_000_000_000_000;
const RAW: u64 = 10_000_000_000_000;
const COARSE_US: u64 = 2_000_000;

/// A log entry of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ModelEntry {
    Register { replaces: u64 },
    Renew { term: u8, leader_ms: u64, epoch: u64, number: u64 },
    Expire { epoch: u64, seen: u64 },
}

impl ToEnvelope for ModelEntry {
    fn envelope(&self) -> Envelope {
        unnumbered(match *self {
            ModelEntry::Register { replaces } => register(HOLDER.0, 1, replaces),
            ModelEntry::Renew { term, leader_ms, epoch, number } => Command::Renew(Renew {
                term: term.into(),
                leader_clock_ms: leader_ms,
                renewals: vec![(HOLDER, Epoch(epoch), number)],
            }),
            ModelEntry::Expire { epoch, seen } => {
                Command::Expire(Expire { node: HOLDER, epoch: Epoch(epoch), last_renewal: seen })
            }
        })
    }
}

/// A message in flight. It goes to the replica that leads when it arrives.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LeaseMessage {
    Renewal { epoch: u64, number: u64 },
    Registration { replaces: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Replica {
    pub applied: usize,
    pub tracker: FrozenTracker,
}

/// The clock rates of the three machines, where 1000 is a perfect clock. The first machine holds the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Rates {
    pub boot: [u64; 3],
    pub raw: [u64; 3],
}

impl Rates {
    /// Gives both clocks of each machine the same rate.
    pub const fn of(machines: [u64; 3]) -> Self {
        Rates { boot: machines, raw: machines }
    }
}

/// The number of times that each event may still occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Budget {
    pub renewals: u8,
    pub registrations: u8,
    pub elections: u8,
    pub snapshots: u8,
    pub restarts: u8,
    pub repeats: u8,
    /// Whether lease renewals carry the leader's clock, with which a node detects that its own clocks have stopped.
    /// Enabling this adds many states.
    pub counted: bool,
    /// The simulated time at which the search ends, in microseconds.
    pub until_us: u64,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    /// The simulated time in microseconds, as a perfect clock would show it.
    pub now: u64,
    pub rates: Rates,
    pub term: u8,
    pub leader: usize,
    /// The length of the leader's log at its election. The leader acts once it has applied these entries.
    pub base: usize,
    /// The simulated time at which the current Raft term began, as a perfect clock would show it.
    pub since: u64,
    pub log: Vec<ModelEntry>,
    pub committed: usize,
    pub replicas: [Replica; 3],
    pub in_flight: Vec<LeaseMessage>,
    pub decided: Option<ModelEntry>,
    pub left: Budget,
    pub renewed: bool,
    pub snapshot_renewed: bool,
    pub broken: Option<&'static str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Time { us: u64 },
    Send,
    Arrive { wire: LeaseMessage, again: bool },
    Commit,
    Apply { replica: usize },
    Snapshot { replica: usize },
    Restart { replica: usize },
    Elect { replica: usize, keeps: usize },
    Decide,
    Append,
    Register,
}

/// The model of lease renewal and expiry, with the parameters of one search.
pub struct LeaseModel {
    pub variant: Variant,
    pub budget: Budget,
    pub rates: Vec<Rates>,
    pub logs: LogCache<ModelEntry>,
}

impl LeaseModel {
    pub fn new(variant: Variant, budget: Budget, rates: &[Rates]) -> Self {
        let first = unnumbered(register(HOLDER.0, 1, 0));
        let logs = LogCache::after(cluster(3).into_iter().chain([first]));
        assert_eq!(logs.base().index, FIRST_EPOCH);
        LeaseModel { variant, budget, rates: rates.to_vec(), logs }
    }
}

/// A machine's clocks at one moment.
pub struct FixedClock(pub Clocks);

impl Clock for FixedClock {
    fn now(&self) -> Clocks {
        self.0
    }
}

impl ModelState {
    pub fn clocks(&self, replica: usize) -> Clocks {
        let Rates { boot, raw } = self.rates;
        Clocks { boot: BOOT + self.now * boot[replica], raw: RAW + self.now * raw[replica] }
    }

    /// Returns the simulated times at which the two clocks of `replica` will show the readings in `clocks`. A stopped
    /// clock gives `None`.
    fn reaches(&self, replica: usize, clocks: Clocks) -> [Option<u64>; 2] {
        let Rates { boot, raw } = self.rates;
        let when = |ahead: u64, rate: u64| (rate > 0).then(|| ahead.div_ceil(rate));
        [when(clocks.boot - BOOT, boot[replica]), when(clocks.raw - RAW, raw[replica])]
    }

    pub fn tracker(&self, replica: usize) -> LeaseTracker {
        let clock = Arc::new(FixedClock(self.clocks(replica)));
        LeaseTracker::thaw(NodeId(replica as u64 + 1), 1, clock, &self.replicas[replica].tracker)
    }

    /// Returns the next moment at which the passing of time alone may change something.
    fn next(&self, model: &LeaseModel) -> Option<u64> {
        let coarse = (self.now / COARSE_US + 1) * COARSE_US;
        let old = |at: Clocks| Clocks { boot: at.boot + model.expiry_ns(), raw: at.raw + model.expiry_ns() };
        let lease = self.replicas[0].tracker.lease.map(|lease| self.reaches(0, lease.deadline));
        let note = self.replicas[self.leader].tracker.renewals.first();
        let note = note.map(|(_, note)| self.reaches(self.leader, old(note.at)));
        let fine = [lease, note].into_iter().flatten().flatten().flatten().filter(|at| *at > self.now).min();
        let next = fine.map_or(coarse, |at| at.min(coarse));
        (next <= self.left.until_us).then_some(next)
    }
}

impl Model for LeaseModel {
    type State = ModelState;
    type Action = Step;

    fn init_states(&self) -> Vec<ModelState> {
        self.rates.iter().map(|rates| step::begin(self, *rates)).collect()
    }

    fn actions(&self, s: &ModelState, steps: &mut Vec<Step>) {
        if s.broken.is_some() || self.is_over(s) {
            return;
        }
        if let Some(next) = s.next(self) {
            steps.push(Step::Time { us: next });
        }
        let holder = &s.replicas[0].tracker;
        let dead = holder.lease.is_none_or(|lease| self.is_dead(lease, s));
        if s.left.renewals > 0 && !dead {
            steps.push(Step::Send);
        }
        if s.left.registrations > 0 && (dead || self.variant == Variant::RegistersWhileAlive) {
            steps.push(Step::Register);
        }
        let leads = s.replicas[s.leader].applied >= s.base;
        for wire in s.in_flight.iter().filter(|_| leads) {
            steps.push(Step::Arrive { wire: wire.clone(), again: false });
            if s.left.repeats > 0 {
                steps.push(Step::Arrive { wire: wire.clone(), again: true });
            }
        }
        if s.committed < s.log.len() {
            steps.push(Step::Commit);
        }
        for (replica, one) in s.replicas.iter().enumerate() {
            // A replica is irrelevant if it is not the holder and will never lead.
            if replica != 0 && replica != s.leader && s.left.elections == 0 {
                continue;
            }
            if one.applied < s.committed {
                steps.push(Step::Apply { replica });
                if s.left.snapshots > 0 {
                    steps.push(Step::Snapshot { replica });
                }
            }
            if replica > 0 && s.left.restarts > 0 {
                steps.push(Step::Restart { replica });
            }
            if replica != s.leader && s.left.elections > 0 {
                steps.extend((s.committed..=s.log.len()).map(|keeps| Step::Elect { replica, keeps }));
            }
        }
        match &s.decided {
            Some(_) => steps.push(Step::Append),
            None if leads && step::due(self, s).is_some() => steps.push(Step::Decide),
            None => {}
        }
    }

    fn next_state(&self, s: &ModelState, step: Step) -> Option<ModelState> {
        step::take(self, s, step)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let over = |model: &LeaseModel, s: &ModelState| {
            let state = &model.logs.at(&s.log[..s.committed]).state;
            !state.epoch_alive(HOLDER, Epoch(FIRST_EPOCH))
        };
        let mut all = vec![
            Property::always("no session of an ended epoch passes its check", LeaseModel::is_exclusive),
            Property::always("no lease is lost without a reason", |_, s: &ModelState| s.broken.is_none()),
            Property::sometimes("an epoch is expired", over),
        ];
        if self.budget.renewals > 0 {
            all.push(Property::sometimes("a renewal extends the lease", |_, s: &ModelState| s.renewed));
        }
        if self.budget.renewals > 0 && self.budget.snapshots > 0 {
            all.push(Property::sometimes("a renewal comes in a snapshot", |_, s: &ModelState| s.snapshot_renewed));
        }
        if self.budget.elections > 1 {
            all.push(Property::sometimes("a third leader", |_, s: &ModelState| s.term == 3));
        }
        if self.budget.registrations > 0 {
            let again = |_: &LeaseModel, s: &ModelState| {
                s.replicas[0].tracker.lease.is_some_and(|lease| lease.epoch.0 > FIRST_EPOCH)
            };
            all.push(Property::sometimes("a second lease", again));
        }
        all
    }
}

impl LeaseModel {
    /// Returns how long a leader waits after the last renewal before it expires the lease.
    pub fn expiry_ns(&self) -> u64 {
        if self.variant == Variant::NoAllowance { TTL_MS * 1_000_000 } else { EXPIRY_NS }
    }

    /// Returns whether the node that holds the lease considers it expired, by its own clocks.
    fn is_dead(&self, lease: FrozenLease, s: &ModelState) -> bool {
        let now = s.clocks(0);
        match self.variant {
            Variant::RequiresBothClocks => now.boot >= lease.deadline.boot && now.raw >= lease.deadline.raw,
            _ => lease.is_dead(now),
        }
    }

    /// Returns whether the lease has ended both on its node and in the committed log, and no pending message or entry
    /// could change that.
    fn is_over(&self, s: &ModelState) -> bool {
        let holder = &s.replicas[0];
        let dead = holder.tracker.lease.is_none_or(|lease| self.is_dead(lease, s));
        let quiet = s.in_flight.is_empty() && s.left.registrations == 0 && holder.applied == s.log.len();
        let state = &self.logs.at(&s.log[..s.committed]).state;
        dead && quiet && !state.node(HOLDER).is_some_and(|row| row.alive)
    }

    fn is_exclusive(&self, s: &ModelState) -> bool {
        let Some(lease) = s.replicas[0].tracker.lease.filter(|lease| !self.is_dead(*lease, s)) else { return true };
        let state = &self.logs.at(&s.log[..s.committed]).state;
        // In this variant, a session of the first epoch uses the newest lease.
        let first_lives =
            self.variant == Variant::OneDeadlinePerProcess && !state.epoch_alive(HOLDER, Epoch(FIRST_EPOCH));
        state.epoch_alive(HOLDER, lease.epoch) && !first_lives
    }
}
