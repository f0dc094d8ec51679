//! Tracks the times that lease deadlines are computed from: when this node sent its own lease requests, and when it
//! applied each node's last renewal.
//!
//! The tracker only keeps records, with an injected clock. The state machine, `LeaseKeeper` and `LeaderLeaseTask` share
//! it under a lock.

mod frozen;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::lease::RHO_PERCENT;
use flotilla_cluster::{Clock, Clocks, Lease};
use flotilla_model::command::Renew;
use flotilla_model::{Command, CommandOutput, Entry, Epoch, NodeId, Reply, State};
pub use frozen::{FrozenLease, FrozenTracker};
use tokio::sync::watch;

use crate::metric;

/// The maximum number of lease renewals whose send times are remembered. An older renewal does not extend the lease
/// when it is applied.
const MAX_RENEWALS_IN_FLIGHT: usize = 64;
/// A renewal that takes longer than this is logged as slow.
const SLOW_RENEWAL: Duration = Duration::from_secs(1);

/// A node's last renewal, and the time at which this replica applied it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RenewalRecord {
    pub epoch: Epoch,
    pub renewal: u64,
    pub at: Clocks,
}

/// The leader's and this node's clock readings for this node's last applied renewal. Comparing two samples reveals
/// whether this node's clocks stopped in between (protocol rule 1.4).
struct ClockSample {
    term: u64,
    leader_clock_ms: u64,
    sent: Clocks,
}

/// This node's pending request for a new lease, across all retries.
struct Registration {
    sent: Clocks,
    /// Whether the request was ever sent with an unknown outcome, and so may still be applied.
    unresolved: bool,
}

enum PendingExtension {
    Registered { epoch: Epoch, sent: Clocks },
    Renewed { number: u64, sent: Clocks },
}

/// This node's lease, and the time of every live node's last renewal.
pub struct LeaseTracker {
    node: NodeId,
    start: u64,
    clock: Arc<dyn Clock>,
    lease: Option<Arc<Lease>>,
    /// This node's requests for a new lease that may still be applied, keyed by the epoch of the lease they replace.
    registrations: BTreeMap<Epoch, Registration>,
    /// The time at which each renewal of the current lease was first sent, by renewal number.
    sends: BTreeMap<u64, Clocks>,
    next_number: u64,
    clock_sample: Option<ClockSample>,
    renewals: BTreeMap<NodeId, RenewalRecord>,
    /// New leases and extensions from the batch of entries being applied. They take effect only after the node has
    /// ended the sessions that the batch revokes.
    pending: Vec<PendingExtension>,
}

impl LeaseTracker {
    pub fn new(node: NodeId, start: u64, clock: Arc<dyn Clock>) -> Self {
        LeaseTracker {
            node,
            start,
            clock,
            lease: None,
            registrations: BTreeMap::new(),
            sends: BTreeMap::new(),
            next_number: 1,
            clock_sample: None,
            renewals: BTreeMap::new(),
            pending: Vec::new(),
        }
    }

    /// Records when this node sent its request for a new lease. `replaces` identifies the previous lease. A retry does
    /// not change the recorded time.
    pub fn registration_sent(&mut self, replaces: Epoch) {
        let now = self.clock.now();
        self.registrations.entry(replaces).or_insert(Registration { sent: now, unresolved: false });
    }

    /// Records a failed attempt to register for a lease. If no attempt can still be applied, the send time is
    /// forgotten, so the lease will count from the next attempt.
    pub fn registration_failed(&mut self, replaces: Epoch, definite: bool) {
        let Some(registration) = self.registrations.get_mut(&replaces) else { return };
        registration.unresolved |= !definite;
        if !registration.unresolved {
            self.registrations.remove(&replaces);
        }
    }

    /// Allocates the next renewal number and records its send time, so call it just before the first send. Returns
    /// `None` if the epoch has no live lease.
    pub fn next_renewal(&mut self, epoch: Epoch) -> Option<u64> {
        self.lease.as_ref().filter(|lease| lease.epoch() == epoch && !lease.is_dead())?;
        let number = self.next_number;
        self.next_number += 1;
        self.sends.insert(number, self.clock.now());
        if self.sends.len() > MAX_RENEWALS_IN_FLIGHT {
            self.sends.pop_first();
        }
        Some(number)
    }

    pub fn last_renewal(&self, node: NodeId) -> Option<RenewalRecord> {
        self.renewals.get(&node).copied()
    }

    /// Updates the tracker from one applied log entry. If the entry ends this node's lease, the lease dies immediately.
    /// An extension of the lease takes effect only in [`Self::settle`].
    pub fn observe(&mut self, entry: &Entry, replies: &[Reply], state: &State) {
        for (envelope, reply) in entry.commands.iter().zip(replies) {
            match (&envelope.command, reply) {
                (Command::RegisterNode(command), Ok(CommandOutput::Registered { epoch })) => {
                    self.record_renewal(command.node, state);
                    if command.node == self.node && command.start == self.start {
                        self.registered(*epoch, command.replaces);
                    }
                }
                (Command::Renew(renew), _) => self.observe_renewals(renew, state),
                _ => {}
            }
        }
        self.end_if_replaced(state);
    }

    fn registered(&mut self, epoch: Epoch, replaces: Epoch) {
        let Some(sent) = self.registrations.get(&replaces).map(|one| one.sent) else { return };
        self.pending.retain(|pending| !matches!(pending, PendingExtension::Renewed { .. }));
        self.pending.push(PendingExtension::Registered { epoch, sent });
    }

    fn observe_renewals(&mut self, renew: &Renew, state: &State) {
        for (node, epoch, number) in &renew.renewals {
            let counted =
                state.node(*node).is_some_and(|row| row.alive && row.last_epoch == *epoch && row.renewal == *number);
            if !counted {
                continue;
            }
            self.record_renewal(*node, state);
            let own = self.lease.as_ref().is_some_and(|lease| lease.epoch() == *epoch);
            if *node == self.node && own {
                self.observe_own(renew, *number);
            }
        }
    }

    fn observe_own(&mut self, renew: &Renew, number: u64) {
        let Some(sent) = self.sends.get(&number).copied() else { return };
        self.pending.push(PendingExtension::Renewed { number, sent });
        let before =
            self.clock_sample.replace(ClockSample { term: renew.term, leader_clock_ms: renew.leader_clock_ms, sent });
        let Some(before) = before.filter(|before| before.term == renew.term) else { return };
        let own_ns = self.clock.now().larger_since(before.sent);
        let leader_ns = renew.leader_clock_ms.saturating_sub(before.leader_clock_ms).saturating_mul(1_000_000);
        if clocks_stood_still(own_ns, leader_ns) {
            tracing::error!(
                event = "clocks_stood_still",
                own_ns,
                leader_ns,
                "this node's clocks stood still: dropping the lease"
            );
            self.kill();
        }
    }

    fn end_if_replaced(&mut self, state: &State) {
        let Some(lease) = self.lease.as_ref().filter(|lease| !lease.is_dead()) else { return };
        // A node that is being removed stops serving immediately, although its lease has time left.
        let reason = if state.node(self.node).is_some_and(|row| row.leaving) {
            "removed from the cluster"
        } else if !state.epoch_alive(self.node, lease.epoch()) {
            "ended in the log"
        } else {
            return;
        };
        tracing::warn!(event = "lease_lost", epoch = lease.epoch().0, reason);
        self.kill();
    }

    fn kill(&self) {
        if let Some(lease) = &self.lease {
            lease.kill();
        }
    }

    fn record_renewal(&mut self, node: NodeId, state: &State) {
        let now = self.clock.now();
        match state.node(node) {
            Some(row) if row.alive => {
                self.renewals.insert(node, RenewalRecord { epoch: row.last_epoch, renewal: row.renewal, at: now });
            }
            _ => {
                self.renewals.remove(&node);
            }
        }
    }

    /// Updates the tracker from a whole state, after a restart or a snapshot. A lease renewal that this node has not
    /// seen before is recorded as applied now.
    pub fn observe_snapshot(&mut self, state: &State) {
        self.renewals.retain(|node, _| state.node(*node).is_some_and(|row| row.alive));
        let news: Vec<NodeId> = state
            .nodes()
            .filter(|row| row.alive)
            .filter(|row| {
                self.last_renewal(row.id).is_none_or(|note| note.epoch != row.last_epoch || note.renewal != row.renewal)
            })
            .map(|row| row.id)
            .collect();
        for node in news {
            self.record_renewal(node, state);
        }
        self.settle_from_snapshot(state);
        self.end_if_replaced(state);
    }

    /// Queues an extension of this node's lease if the snapshot `state` includes a renewal of that lease.
    fn settle_from_snapshot(&mut self, state: &State) {
        let Some(row) = state.node(self.node).filter(|row| row.alive && row.start == self.start) else { return };
        match &self.lease {
            Some(lease) if lease.epoch() == row.last_epoch => {
                let (number, sent) = (row.renewal, self.sends.get(&row.renewal).copied());
                self.clock_sample = None;
                self.pending.extend(sent.map(|sent| PendingExtension::Renewed { number, sent }));
            }
            // A snapshot does not show which epoch a registration replaced, so the node registers again.
            _ => {}
        }
    }

    /// Puts the new leases and extensions of an applied batch of entries into effect. Call it after the node has ended
    /// the sessions that the batch revokes.
    pub fn settle(&mut self, lease: &watch::Sender<Option<Arc<Lease>>>, renewed: &watch::Sender<u64>) {
        for pending in std::mem::take(&mut self.pending) {
            match pending {
                PendingExtension::Registered { epoch, sent } => {
                    let new = Arc::new(Lease::new(self.node, epoch, Arc::clone(&self.clock), sent));
                    tracing::info!(event = "lease_gained", epoch = epoch.0);
                    if let Some(old) = self.lease.replace(Arc::clone(&new)) {
                        old.kill();
                    }
                    (self.next_number, self.clock_sample) = (1, None);
                    self.sends.clear();
                    self.registrations.clear();
                    renewed.send_replace(0);
                    lease.send_replace(Some(new));
                }
                PendingExtension::Renewed { number, sent } => {
                    record_latency(number, self.clock.now().larger_since(sent));
                    #[cfg(feature = "planted-bugs")]
                    let now = flotilla_model::planted::is("extension-from-apply").then(|| self.clock.now());
                    #[cfg(feature = "planted-bugs")]
                    let sent = now.unwrap_or(sent);
                    if let Some(lease) = &self.lease {
                        lease.extend(sent);
                    }
                    self.sends = self.sends.split_off(&number);
                    renewed.send_if_modified(|last| std::mem::replace(last, number.max(*last)) < number);
                }
            }
        }
    }
}

/// Records the time from a renewal's first send until it takes effect. This reveals stalls before they cost a lease.
fn record_latency(number: u64, ns: u64) {
    let latency = Duration::from_nanos(ns);
    metric::renewed(latency);
    if latency > SLOW_RENEWAL {
        let ms = latency.as_millis() as u64;
        tracing::warn!(event = "slow_renewal", ms, number, "a lease renewal took long until it was applied here");
    }
}

/// Returns whether this node's clocks must have stopped between two lease renewals.
///
/// `leader_ns` is the time between the renewals on the leader's clock. `own_ns` is the local time from sending the
/// first to applying the second, which in reality takes longer. So with running clocks, `own_ns` falls short of
/// `leader_ns` by at most twice the allowed drift (`RHO_PERCENT`).
fn clocks_stood_still(own_ns: u64, leader_ns: u64) -> bool {
    own_ns.saturating_mul(100) < leader_ns.saturating_mul(100 - 2 * RHO_PERCENT)
}

#[cfg(test)]
mod skew;
#[cfg(test)]
mod tests;
