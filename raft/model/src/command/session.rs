//! Commands for sessions and slots (protocol section 2).

use serde::{Deserialize, Serialize};

use crate::{Amount, LogIndex, SessionId, Username};

/// Opens a session and takes its slot. This is a login's only commit.
///
/// A node proposes it after verifying the credential. The number in its `CommandId::Node` becomes the session's number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenSession {
    pub username: Username,
    /// The user's incarnation when the credential was verified. Apply refuses if it or `credential_revision` has
    /// changed.
    pub incarnation: LogIndex,
    pub credential_revision: LogIndex,
    pub remote: String,
    pub protocol: String,
    pub method: String,
    /// The quota to grant with the open, or zero. In a limited account it saves the first upload a round trip.
    pub ahead: Amount,
}

/// Takes a slot for an additional file-transfer channel of the connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddSlot {
    pub session: SessionId,
}

/// Releases all slots of a connection. It is remembered if it arrives before its open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CloseSession {
    pub session: SessionId,
    /// Why the session ended. This and the byte counts go into the event.
    pub reason: String,
    pub bytes_uploaded: u64,
    pub bytes_downloaded: u64,
}

/// Cuts a session at an administrator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KillSession {
    pub session: SessionId,
}
