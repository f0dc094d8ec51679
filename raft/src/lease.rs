//! Node leases. A lease is a node's right to serve sessions until a deadline (protocol section 1). Each node renews its
//! own lease through the log, and the leader expires the leases that are not renewed.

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

/// A node's request that the leader renew its lease. The renewals of a lease are numbered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    pub node: NodeId,
    pub epoch: Epoch,
    pub number: u64,
}
