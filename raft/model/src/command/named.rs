//! Commands for admins, groups, folders, roles, and admins' tokens.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, Name, NodeId};

/// The precondition for writing a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteCondition {
    /// The record must not exist.
    Absent,
    /// The record must exist, at any revision.
    Present,
    /// The record must be at this revision.
    Revision(LogIndex),
}

impl WriteCondition {
    /// Returns the precondition for a replacement, which is conditional if `revision` is set.
    pub fn of(revision: Option<LogIndex>) -> Self {
        revision.map_or(WriteCondition::Present, WriteCondition::Revision)
    }
}

/// Creates a record, or replaces all its caller-supplied fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put<S> {
    pub name: Name,
    pub expected: WriteCondition,
    pub spec: S,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    pub name: Name,
    pub expected_revision: Option<LogIndex>,
}

/// An administrator's action that has no Raft command of its own, such as draining a node. Applying a note adds an
/// event to the history, and stores a reply under the administrator's request id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Note {
    /// An administrator finished loading a backup dump with this many `records`.
    DumpLoaded {
        records: u64,
    },
    /// A leadership transfer was requested, to the node `to` or to any node.
    LeadershipMoves {
        to: Option<NodeId>,
    },
    NodeDrains {
        node: NodeId,
    },
    /// The bans in an address range were lifted. Requires feature level [`NOTES_RELEASES`].
    AddressReleased {
        range: String,
    },
    /// An operator restored the marker file that ties a storage to this cluster. Requires feature level
    /// [`NOTES_MARKERS`].
    MarkerRestored {
        storage: String,
    },
    /// The cluster was restored from a backup of the cluster `from`, whose history ends before this event.
    Restored {
        from: String,
    },
    /// A survivor was made a cluster of one. Events from the time `since` on may be lost.
    Recovered {
        since: crate::WallTime,
    },
    /// An operator lets a restored cluster remove files by itself again.
    RemovalsAllowed,
}

/// Issues a login token after the admin's password was verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueToken {
    pub admin: Name,
    /// The admin's revision at which the password was verified.
    pub revision: LogIndex,
    /// SHA-256 of the token's text.
    pub hash: [u8; 32],
    /// Unix milliseconds.
    pub expires_at: u64,
}

/// Creates an API key or updates its attributes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutApiKey {
    pub id: Name,
    pub expected: WriteCondition,
    /// SHA-256 of the key's text. Only a new key needs it.
    pub hash: Option<[u8; 32]>,
    pub label: String,
    pub description: String,
    /// The admin that the key acts for. With `None` the caller names an admin, which must allow API keys.
    pub admin: Option<Name>,
    /// Unix milliseconds; 0 = never.
    pub expires_at: u64,
}
