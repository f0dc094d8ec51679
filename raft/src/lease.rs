//! Leases (protocol section 1): each replica's records, the renewal of a node's own lease, and expiry by the leader.

mod book;
mod duty;
mod keep;
mod removal;

pub use book::{Frozen, FrozenLease, LeaseBook, Note};
pub use duty::{LeaderDuty, due_expiry};
use flotilla_model::{Epoch, NodeId};
pub use keep::LeaseKeeper;
pub use removal::end_when_removed;
use serde::{Deserialize, Serialize};

/// A numbered renewal that a node sends to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    pub node: NodeId,
    pub epoch: Epoch,
    pub number: u64,
}
