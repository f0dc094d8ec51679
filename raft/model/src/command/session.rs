//! Commands that open, close and terminate sessions, and count them against a user's `max_sessions` (protocol section
//! 2).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::record::extensible::extensible;
use crate::{Amount, Handshake, LogIndex, SessionId, Username};

/// Opens a session and counts it against the user's `max_sessions`. A login needs no other log entry.
///
/// A node proposes it after verifying the credential. The number in its `CommandId::Node` becomes the session's number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenSession {
    pub username: Username,
    /// The creation index of the user whose credential was verified. The command is refused if this or
    /// `credential_revision` no longer matches the user.
    pub incarnation: LogIndex,
    pub credential_revision: LogIndex,
    pub remote: String,
    pub protocol: String,
    pub method: String,
    /// The quota to reserve for the new session, or zero. If the user has a quota, this saves the first upload a round
    /// trip.
    pub ahead: Amount,
    /// Set for SSH clients, from feature level `SSH_CLIENTS` on.
    pub handshake: Option<Arc<Handshake>>,
}

extensible!(OpenSession: username incarnation credential_revision [remote + handshake] protocol method ahead);

/// Counts a connection's additional file-transfer channel against the user's `max_sessions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddSlot {
    pub session: SessionId,
}

/// Closes a session, so that it no longer counts against the user's limit. If this overtakes the session's
/// [`OpenSession`], that command is refused later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CloseSession {
    pub session: SessionId,
    /// Why the session ended. The event history records this reason together with the session's byte counts.
    pub reason: String,
    pub bytes_uploaded: u64,
    pub bytes_downloaded: u64,
}

/// Terminates a session at an administrator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KillSession {
    pub session: SessionId,
}
