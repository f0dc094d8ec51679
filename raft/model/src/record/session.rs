//! A session: one authenticated connection with the slots it holds.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Amount, Limits, LogIndex, LogTime, SessionId, Username, WallTime};

/// Why a session was ended by a command. Shown to the client, in events and in logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CutReason {
    UserDisabled,
    UserDeleted,
    UserChanged,
    CredentialChanged,
    SessionLimitLowered,
    QuotaLowered,
    Killed,
    /// Its node's lease ended, or the node registered again.
    EpochEnded,
    FilesMoving,
}

/// A session as the log holds it. It is live while its epoch is its node's current one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    pub id: SessionId,
    pub username: Username,
    pub incarnation: LogIndex,
    pub credential_revision: LogIndex,
    /// The account of the user's home at the time of the open.
    pub account: AccountId,
    pub opened_index: LogIndex,
    pub opened_at: LogTime,
    pub opened_wall: WallTime,
    /// `address:port` of the client.
    pub remote: String,
    /// `SFTP`, `SCP` …
    pub protocol: String,
    /// `password` or `publickey`; from `PRECISE_CUTS` on `publickey:` and the key's mark. See `login_method`.
    pub method: String,
    /// At least 1; one more for each file-transfer channel beyond the first that was open at the same time.
    pub slots: u32,
    /// Set by a command of its own (kill, lowered limit); `User::sessions_cut_through` cuts too.
    pub cut: Option<CutReason>,
    /// Granted with the open, at its index: the node takes it up when it sees this row.
    pub first_grant: Option<FirstGrant>,
}

/// Room that came with a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstGrant {
    pub limits: Limits,
    pub amount: Amount,
}

/// The feature level from which on a credential that is taken away ends the sessions that it opened, and no others. A new owner of files
/// ends all from there on, and so does what takes over from a pattern in the paths of permissions.
pub const PRECISE_CUTS: u32 = 2;

/// Characters of a key's mark: those of 32 bytes.
const MARK: usize = 43;

impl Session {
    /// How its client logged in, as filters name it.
    pub fn login_method(&self) -> &str {
        self.method.split_once(':').map_or(&self.method, |(method, _)| method)
    }

    /// Whether one of these credentials may have opened it. What does not say by what it was opened counts for all.
    pub(crate) fn is_opened_by(&self, password: bool, keys: &[&str]) -> bool {
        match self.method.split_once(':') {
            Some(("publickey", mark)) => keys.iter().any(|line| key_mark(line).is_none_or(|taken| taken == mark)),
            _ if self.method == "password" => password,
            _ if self.method == "publickey" => !keys.is_empty(),
            _ => true,
        }
    }
}

/// The method of a session that the key of this `authorized_keys` line opened.
pub fn method_of_key(line: &str) -> String {
    key_mark(line).map_or_else(|| "publickey".into(), |mark| format!("publickey:{mark}"))
}

/// The end of a key's base64 text. Another key may have the same, made so on purpose: then it counts as that one, too.
fn key_mark(line: &str) -> Option<&str> {
    let text = key_text(line).trim_end_matches('=');
    text.get(text.len().checked_sub(MARK)?..)
}

/// A line without type and comment.
pub(crate) fn key_text(line: &str) -> &str {
    line.split_ascii_whitespace().nth(1).unwrap_or(line)
}
