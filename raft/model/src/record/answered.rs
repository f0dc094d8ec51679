//! Stored replies, which make repeated commands idempotent, and ended node leases that await cleanup.

use serde::{Deserialize, Serialize};

use crate::{Epoch, NodeId, Reply, RequestDigest, RequestId};

/// The reply to an external caller's command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnsweredRequest {
    pub id: RequestId,
    pub reply: Reply,
}

/// The digest of an external request whose reply is retained.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkedRequest {
    pub id: RequestId,
    pub mark: RequestDigest,
}

/// The stored reply to a node's own command. Its key is the node's lease id and the command's sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnsweredNumber {
    pub epoch: Epoch,
    pub number: u64,
    pub reply: Reply,
}

/// The reason why a node's lease ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EpochEnd {
    LeaseExpired,
    RegisteredAgain,
    NodeRemoved,
}

impl EpochEnd {
    pub fn text(self) -> &'static str {
        match self {
            EpochEnd::LeaseExpired => "lease expired",
            EpochEnd::RegisteredAgain => "node registered again",
            EpochEnd::NodeRemoved => "node removed",
        }
    }
}

/// An ended node lease whose sessions or stored replies are still in the state. These rows have no effect, and are
/// deleted in batches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadEpoch {
    pub epoch: Epoch,
    pub node: NodeId,
    pub end: EpochEnd,
}
