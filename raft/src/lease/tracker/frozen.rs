//! A plain-data copy of a [`LeaseTracker`] for model checking. It can be compared, hashed, and restored with another
//! clock.

use std::sync::Arc;

use flotilla_cluster::lease::{HOLDER_NS, is_over};
use flotilla_cluster::{Clock, Clocks, Lease};
use flotilla_model::{Epoch, NodeId};

use super::{ClockSample, LeaseTracker, Registration, RenewalRecord};

/// A plain-data copy of a [`Lease`]: its epoch, its deadline, and whether it is permanently marked dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FrozenLease {
    pub epoch: Epoch,
    pub deadline: Clocks,
    pub dead: bool,
}

/// A plain-data copy of a [`LeaseTracker`], taken while no batch of log entries is being applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FrozenTracker {
    pub lease: Option<FrozenLease>,
    /// The pending requests for a new lease. Each has the previous lease's epoch, the first send time, and whether an
    /// attempt has an unknown outcome.
    pub registrations: Vec<(Epoch, Clocks, bool)>,
    /// The number and first send time of each lease renewal.
    pub sends: Vec<(u64, Clocks)>,
    pub next_number: u64,
    /// The clock readings for this node's last applied lease renewal: the leader's term, the leader's clock in ms, and
    /// the local time at which the renewal was first sent.
    pub clock_sample: Option<(u64, u64, Clocks)>,
    pub renewals: Vec<(NodeId, RenewalRecord)>,
}

impl FrozenLease {
    /// Performs the same check as [`Lease::is_dead`].
    pub fn is_dead(&self, now: Clocks) -> bool {
        self.dead || is_over(self.deadline, now)
    }
}

impl LeaseTracker {
    pub fn freeze(&self) -> FrozenTracker {
        assert!(self.pending.is_empty(), "a batch is settled before its book is frozen");
        let clock_sample = self.clock_sample.as_ref().map(|one| (one.term, one.leader_clock_ms, one.sent));
        FrozenTracker {
            lease: self.lease.as_deref().map(frozen),
            registrations: self.registrations.iter().map(|(epoch, one)| (*epoch, one.sent, one.unresolved)).collect(),
            sends: self.sends.iter().map(|(number, sent)| (*number, *sent)).collect(),
            next_number: self.next_number,
            clock_sample,
            renewals: self.renewals.iter().map(|(node, note)| (*node, *note)).collect(),
        }
    }

    pub fn thaw(node: NodeId, start: u64, clock: Arc<dyn Clock>, frozen: &FrozenTracker) -> Self {
        let mut tracker = LeaseTracker::new(node, start, Arc::clone(&clock));
        tracker.lease = frozen.lease.map(|lease| Arc::new(thawed(node, clock, lease)));
        let registration = |&(epoch, sent, unresolved): &_| (epoch, Registration { sent, unresolved });
        tracker.registrations = frozen.registrations.iter().map(registration).collect();
        tracker.sends = frozen.sends.iter().copied().collect();
        tracker.next_number = frozen.next_number;
        tracker.clock_sample =
            frozen.clock_sample.map(|(term, leader_clock_ms, sent)| ClockSample { term, leader_clock_ms, sent });
        tracker.renewals = frozen.renewals.iter().copied().collect();
        tracker
    }

    /// Returns this node's newest lease, which may be dead.
    pub fn lease(&self) -> Option<Arc<Lease>> {
        self.lease.clone()
    }
}

fn frozen(lease: &Lease) -> FrozenLease {
    let (deadline, dead) = lease.deadline();
    FrozenLease { epoch: lease.epoch(), deadline, dead }
}

fn thawed(node: NodeId, clock: Arc<dyn Clock>, frozen: FrozenLease) -> Lease {
    let sent = Clocks { boot: frozen.deadline.boot - HOLDER_NS, raw: frozen.deadline.raw - HOLDER_NS };
    let lease = Lease::new(node, frozen.epoch, clock, sent);
    if frozen.dead {
        lease.kill();
    }
    lease
}
