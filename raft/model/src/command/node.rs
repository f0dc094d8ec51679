//! Commands for nodes and leases (protocol section 1).

use serde::{Deserialize, Serialize};

use crate::{Epoch, NodeId};

/// Adds a node's record or changes its addresses. The consensus layer manages Raft membership itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutNode {
    pub node: NodeId,
    pub name: String,
    /// DER SubjectPublicKeyInfo. If empty, an existing node's key is unchanged.
    pub public_key: Vec<u8>,
    pub peer_address: String,
    pub admin_address: String,
    pub sftp_address: String,
}

/// Requests a new lease for a node's process. It counts as that lease's renewal 0.
///
/// It is accepted only if `replaces` still identifies the node's last lease. A log entry can hold only one accepted
/// registration, because the entry's index becomes the lease's id (its epoch).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterNode {
    pub node: NodeId,
    /// The random id of the node's store. After the first registration, any other id is refused.
    pub store: u128,
    /// How often the node's process has started, as counted in the node's local store. `nonce` is a random number for
    /// the current start.
    pub start: u64,
    pub nonce: u128,
    /// The id of the node's previous lease, as the node last read it from the replicated state. It is `Epoch(0)` if
    /// there was none.
    pub replaces: Epoch,
    pub version: String,
}

/// One renewal round for all nodes, proposed by the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renew {
    /// The leader's term. `leader_clock_ms` is the smaller of its two clocks. Nodes use both to detect stopped clocks
    /// (protocol rule 1.4).
    pub term: u64,
    pub leader_clock_ms: u64,
    /// The node, epoch and number of each renewal.
    pub renewals: Vec<(NodeId, Epoch, u64)>,
}

/// Ends a node's expired lease. The command has no effect if a renewal with a higher number than `last_renewal` was
/// applied first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expire {
    pub node: NodeId,
    pub epoch: Epoch,
    pub last_renewal: u64,
}
