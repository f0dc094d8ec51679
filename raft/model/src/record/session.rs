//! The replicated record of a session, which is one authenticated client connection.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::extensible::extensible;
use crate::{AccountId, Amount, Handshake, Limits, LogIndex, LogTime, SessionId, Username, WallTime};

/// The reason why a session was forcibly ended. The reason is shown to the client, in events and in logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CutReason {
    UserDisabled,
    UserDeleted,
    UserChanged,
    CredentialChanged,
    SessionLimitLowered,
    QuotaLowered,
    Killed,
    /// The session's node lost its lease, or registered for a new lease.
    EpochEnded,
    FilesMoving,
    /// The session's ticket or link has ended.
    AccessEnded,
    /// The session was a guest's, and the link's owner was at the session limit.
    OwnerNeedsSlot,
}

/// A session's replicated record. It is valid only while its node's lease lasts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    pub id: SessionId,
    pub username: Username,
    pub incarnation: LogIndex,
    pub credential_revision: LogIndex,
    /// The quota account of the home folder that the user had when the session opened.
    pub account: AccountId,
    pub opened_index: LogIndex,
    pub opened_at: LogTime,
    pub opened_wall: WallTime,
    /// `address:port` of the client.
    pub remote: String,
    /// `SFTP`, `FTP` or `HTTP`, as stored. [`Session::protocol()`] gives the parts to show.
    pub protocol: String,
    /// The login method: `password` or `publickey`. From feature level [`PRECISE_CUTS`] on, a key login is
    /// `publickey:SUFFIX`, where the end of the key's base64 text identifies the key. See [`Session::login_method`].
    ///
    /// Steps are joined by `+`, as in `publickey+password:SUFFIX`. A certificate's suffix is its `CertificateId`.
    pub method: String,
    /// How much the session counts against `max_sessions`: 1, plus one for each additional file-transfer channel that
    /// was open concurrently.
    pub slots: u32,
    /// The reason why this session alone was terminated, such as a kill or a lowered limit. It stays `None` when
    /// `User::sessions_cut_through` terminates all of the user's sessions.
    pub cut: Option<CutReason>,
    /// The quota that was reserved when the session opened. The node starts using it when it sees this row.
    pub first_grant: Option<FirstGrant>,
    /// What an SSH client has negotiated.
    pub handshake: Option<Arc<Handshake>>,
}

extensible!(
    Session: id username incarnation credential_revision account opened_index opened_at opened_wall [remote + handshake]
    protocol method slots cut first_grant
);

/// The quota that is reserved for a session's first writes when the session opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstGrant {
    pub limits: Limits,
    pub amount: Amount,
}

/// The length of the suffix that identifies a key: 32 bytes in base64.
const KEY_SUFFIX_LEN: usize = 43;

impl Session {
    pub fn protocol(&self) -> crate::StoredProtocol<'_> {
        crate::StoredProtocol::parse(&self.protocol)
    }

    /// Returns the login method, such as `publickey+password`, without the suffix that identifies the key.
    pub fn login_method(&self) -> &str {
        self.method.split_once(':').map_or(&self.method, |(method, _)| method)
    }

    /// Returns whether the session may have logged in with one of `keys` or, if `password` is set, with the password. A
    /// session that did not record its credential is assumed to match.
    pub(crate) fn is_opened_by(&self, password: bool, keys: &[&str]) -> bool {
        match self.method.split_once(':') {
            Some(("publickey", mark)) => keys.iter().any(|line| key_suffix(line).is_none_or(|taken| taken == mark)),
            Some((crate::CERTIFICATE_METHOD, _)) => false,
            _ if self.link().is_some() => false,
            _ if self.method == "password" || self.protocol().name == crate::HTTP => password,
            _ if self.method == "publickey" => !keys.is_empty(),
            _ => true,
        }
    }
}

/// Returns the [`Session::method`] for a login with the key in this `authorized_keys` line.
pub fn method_of_key(line: &str) -> String {
    key_suffix(line).map_or_else(|| "publickey".into(), |mark| format!("publickey:{mark}"))
}

/// Returns the suffix of a key's base64 text. A key crafted to have the same suffix is treated as the same key.
fn key_suffix(line: &str) -> Option<&str> {
    let text = key_text(line).trim_end_matches('=');
    text.get(text.len().checked_sub(KEY_SUFFIX_LEN)?..)
}

/// Returns the base64 text of an `authorized_keys` line, without the type and the comment.
pub(crate) fn key_text(line: &str) -> &str {
    line.split_ascii_whitespace().nth(1).unwrap_or(line)
}
