//! A node of the cluster: its membership, current epoch and renewals.

use serde::{Deserialize, Serialize};

use crate::level::FEATURE_LEVEL;
use crate::{Epoch, LogIndex, LogTime, NodeId};

/// A node's replicated record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub id: NodeId,
    pub name: String,
    /// DER SubjectPublicKeyInfo of the key in the node's certificate. Peers accept only this key for the id. It is
    /// empty only in tests without peers.
    pub public_key: Vec<u8>,
    /// `address:port` for peers, administration and SFTP, as the node announces them.
    pub peer_address: String,
    pub admin_address: String,
    pub sftp_address: String,
    /// The id of the node's latest lease, which may have ended. It is `Epoch(0)` before the first registration.
    pub last_epoch: Epoch,
    /// Whether the node's latest lease (`last_epoch`) is still valid. It ends when it expires or the node registers
    /// again.
    pub alive: bool,
    /// Whether the node was removed from the cluster. If so, its peers refuse it, and this record is deleted when the
    /// node's lease ends.
    pub leaving: bool,
    /// The random id of the node's store, or 0 before the first registration.
    pub store: u128,
    /// How often the node's process had started when it last registered. `nonce` is a random number that the process
    /// chose at that start.
    pub start: u64,
    pub nonce: u128,
    /// Number of the last renewal applied in this epoch; the registration is renewal 0.
    pub renewal: u64,
    pub renewed_index: LogIndex,
    pub renewed_at: LogTime,
    /// The node has received the replies to all of its commands up to and including this sequence number.
    pub floor: u64,
    /// The version that the node registered with. See [`registered_as`].
    pub version: String,
}

const LEVEL: &str = "+level.";

/// Returns the version string that a node registers with.
///
/// It appends the highest supported feature level as semver build metadata, because builds of one version may support
/// different levels.
pub fn registered_as(version: &str) -> String {
    format!("{version}{LEVEL}{FEATURE_LEVEL}")
}

/// Returns the highest feature level that a version from [`registered_as`] states, or 1 if it states none.
pub fn level_of(version: &str) -> u32 {
    version.split_once(LEVEL).and_then(|(_, level)| level.parse().ok()).unwrap_or(1)
}

impl Node {
    /// Returns the version of the node's program, without the feature level.
    pub fn program(&self) -> &str {
        self.version.split_once(LEVEL).map_or(&self.version, |(version, _)| version)
    }

    /// Returns the highest feature level that the node supports, or 1 if its version states none.
    pub fn known_level(&self) -> u32 {
        level_of(&self.version)
    }
}
