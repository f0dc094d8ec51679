//! Commands that admit and remove nodes, and reseal the secrets that a removed node knew.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, Node, NodeId};

/// Stores the hash of a new join token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MakeJoinToken {
    pub hash: [u8; 32],
    /// The token's lifetime, in milliseconds of replicated time.
    pub life_ms: u64,
}

/// Admits a node that presented a join token's secret, and assigns the node an id. This only creates the node's record.
/// The Raft membership is updated to match afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdmitNode {
    pub token_hash: [u8; 32],
    pub node: NewNode,
}

/// What a joining node says about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewNode {
    /// DER SubjectPublicKeyInfo of the new node's key.
    pub public_key: Vec<u8>,
    pub name: String,
    pub peer_address: String,
    pub admin_address: String,
    pub sftp_address: String,
}

impl NewNode {
    /// Returns whether this is the same machine as `row`, whose join was interrupted.
    ///
    /// A node that has ever started would have forgotten its votes. One at another address would never be reached.
    pub fn continues_join_of(&self, row: &Node) -> bool {
        let is_same = row.name == self.name && row.public_key == self.public_key;
        is_same && row.peer_address == self.peer_address && row.last_epoch.0 == 0
    }
}

/// Removes a node. Its peers refuse it from now on. Its sessions stop counting against users' limits when its lease
/// ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveNode {
    pub node: NodeId,
    /// Whether the node is known to be permanently lost, as in the `cluster recover` command. If so, its lease ends
    /// immediately.
    pub lost: bool,
}

/// Like [`RemoveNode`], but with the voters, which the state does not know. Without them, learners would count for the
/// majority, and one beside a single voter could never be removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveMember {
    pub node: NodeId,
    pub voters: Vec<NodeId>,
}

/// Replaces secrets with resealed ones, atomically. It is refused if any of them changed since it was read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResealSecrets {
    /// For each secret: its name, the revision that it must still have, and its re-encrypted bytes.
    pub secrets: Vec<(String, LogIndex, Vec<u8>)>,
}
