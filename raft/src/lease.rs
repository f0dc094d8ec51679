//! Leases (protocol section 1): each replica's records, the renewal of a node's own lease, and expiry by the leader.

mod keeper;
mod leader;
mod removal;
mod tracker;

use flotilla_model::{Epoch, NodeId};
pub use keeper::LeaseKeeper;
pub use leader::{LeaderLeaseTask, due_expiry};
pub use removal::end_when_removed;
use serde::{Deserialize, Serialize};
pub use tracker::{FrozenLease, FrozenTracker, LeaseTracker, RenewalRecord};

/// A numbered renewal that a node sends to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    pub node: NodeId,
    pub epoch: Epoch,
    pub number: u64,
}
