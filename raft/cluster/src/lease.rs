//! A node's lease: its time-limited right to serve sessions. The lifetime of one lease is called an epoch.
//!
//! A session holds the same [`Lease`] for its whole life. A dead lease never revives (protocol rule 1.5).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use flotilla_model::{CommandId, Epoch, NodeId};

use crate::clock::{Clock, Clocks};

pub const TTL_MS: u64 = 6_000;
pub const RHO_PERCENT: u64 = 1;
pub const MARGIN_MS: u64 = 500;
/// How long a node may use its lease after it first sent a renewal, by its own clocks. This is the TTL, shortened by
/// the tolerated clock drift ([`RHO_PERCENT`]).
pub const HOLDER_NS: u64 = TTL_MS * (100 - RHO_PERCENT) / 100 * 1_000_000;
/// How long the leader waits after applying a renewal before it expires the lease. This is the TTL, plus twice the
/// tolerated clock drift ([`RHO_PERCENT`]), plus a margin.
pub const EXPIRY_NS: u64 = (TTL_MS * (100 + 2 * RHO_PERCENT) / 100 + MARGIN_MS) * 1_000_000;

/// Returns whether either clock has reached `deadline` (protocol rule 1.4).
pub fn is_over(deadline: Clocks, now: Clocks) -> bool {
    now.boot >= deadline.boot || now.raw >= deadline.raw
}

/// The node has lost the lease of this epoch, and must acknowledge no further operation under it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node lost its lease in the cluster")]
pub struct LeaseLost;

/// A node's right to serve sessions in one epoch, until a deadline on either clock.
pub struct Lease {
    node: NodeId,
    epoch: Epoch,
    clock: Arc<dyn Clock>,
    boot_deadline: AtomicU64,
    raw_deadline: AtomicU64,
    dead: AtomicBool,
    next_number: AtomicU64,
    answered: std::sync::Mutex<AnsweredNumbers>,
}

/// The command numbers that have been answered: all below `below`, and those in `above`.
#[derive(Default)]
struct AnsweredNumbers {
    below: u64,
    above: std::collections::BTreeSet<u64>,
}

impl Lease {
    /// Creates a lease whose registration was first sent at `sent`. Command numbers start at 1.
    pub fn new(node: NodeId, epoch: Epoch, clock: Arc<dyn Clock>, sent: Clocks) -> Self {
        Lease {
            node,
            epoch,
            clock,
            boot_deadline: AtomicU64::new(sent.boot + HOLDER_NS),
            raw_deadline: AtomicU64::new(sent.raw + HOLDER_NS),
            dead: AtomicBool::new(false),
            next_number: AtomicU64::new(1),
            answered: std::sync::Mutex::new(AnsweredNumbers { below: 1, ..AnsweredNumbers::default() }),
        }
    }

    pub fn node(&self) -> NodeId {
        self.node
    }
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Checks that the lease is alive. Past either deadline it dies permanently.
    ///
    /// Call this before each system call and each socket write.
    pub fn check(&self) -> Result<(), LeaseLost> {
        if self.dead.load(Ordering::Acquire) {
            return Err(LeaseLost);
        }
        let now = self.clock.now();
        let (deadline, _) = self.deadline();
        if is_over(deadline, now) {
            self.kill();
            return Err(LeaseLost);
        }
        Ok(())
    }

    /// Extends the lease by a renewal that was first sent at `sent` and has been applied on this node. Does nothing if
    /// the lease is dead or past its deadline.
    pub fn extend(&self, sent: Clocks) {
        if self.check().is_ok() {
            self.boot_deadline.fetch_max(sent.boot + HOLDER_NS, Ordering::AcqRel);
            self.raw_deadline.fetch_max(sent.raw + HOLDER_NS, Ordering::AcqRel);
        }
    }

    /// Ends the lease permanently.
    pub fn kill(&self) {
        self.dead.store(true, Ordering::Release);
    }

    pub fn is_dead(&self) -> bool {
        self.check().is_err()
    }

    /// Returns the deadline on each clock, and whether the lease is already marked dead.
    pub fn deadline(&self) -> (Clocks, bool) {
        let boot = self.boot_deadline.load(Ordering::Acquire);
        let raw = self.raw_deadline.load(Ordering::Acquire);
        (Clocks { boot, raw }, self.dead.load(Ordering::Acquire))
    }

    /// Returns the nanoseconds until the nearer deadline, or 0 if the lease is dead.
    pub fn remaining_ns(&self) -> u64 {
        if self.check().is_err() {
            return 0;
        }
        let now = self.clock.now();
        let boot = self.boot_deadline.load(Ordering::Acquire).saturating_sub(now.boot);
        boot.min(self.raw_deadline.load(Ordering::Acquire).saturating_sub(now.raw))
    }

    /// Returns the nanoseconds since the first deadline passed, or 0 if neither has.
    pub fn over_for_ns(&self) -> u64 {
        self.clock.now().larger_since(self.deadline().0)
    }

    /// Allocates the id of the next command that this node proposes under this lease.
    ///
    /// The caller must retry the command until its outcome is known. A caller that does not care whether it was
    /// applied, and will not send the id again, may call [`Lease::answered`] instead.
    pub fn number(&self) -> CommandId {
        let number = self.next_number.fetch_add(1, Ordering::AcqRel);
        CommandId::Node { node: self.node, epoch: self.epoch, number, answered_below: self.answered_below() }
    }

    /// Returns the lowest command number whose outcome is not known yet.
    pub fn answered_below(&self) -> u64 {
        self.answered.lock().map_or(1, |answered| answered.below)
    }

    /// Records that the outcome of command `number` is known. The cluster calls this when a submit returns a reply.
    pub fn answered(&self, number: u64) {
        let Ok(mut answered) = self.answered.lock() else { return };
        if number >= answered.below {
            answered.above.insert(number);
        }
        while let Some(first) = answered.above.first().copied().filter(|first| *first == answered.below) {
            answered.above.remove(&first);
            answered.below += 1;
        }
    }
}
