//! The commands and events for one-time codes, SSH certificate authorities and announced host keys.

use serde::{Deserialize, Serialize};

use crate::{KeyFingerprint, LogIndex, Name, Revocation, SessionId, TotpOwner, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginCommand {
    SetTotp(SetTotp),
    /// Spends the code of `step`, which was verified against the enrolment `revision`.
    UseCode {
        owner: TotpOwner,
        revision: LogIndex,
        step: u64,
    },
    AddAuthority {
        name: Name,
        public_key: String,
    },
    RemoveAuthority {
        name: Name,
    },
    Revoke {
        authority: Name,
        certificates: Vec<Revocation>,
    },
    /// Records that a session's client has asked for the proofs of announced host keys.
    FetchHostKeys {
        session: SessionId,
        keys: Vec<KeyFingerprint>,
    },
}

/// Replaces or removes an enrolment, and ends the owner's sessions or logins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetTotp {
    pub owner: TotpOwner,
    pub new: Option<NewTotp>,
    /// The revision of the owner's record that the caller was authorized against.
    pub owner_revision: LogIndex,
    /// The name of the caller's token, which stays valid.
    pub keep_token: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTotp {
    pub sealed: Vec<u8>,
    pub protocols: Vec<String>,
    /// The step of the code that confirmed the enrolment, or 0.
    pub used_step: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginEvent {
    TotpSet(TotpOwner),
    TotpRemoved(TotpOwner),
    AuthorityAdded { name: Name, public_key: String },
    AuthorityRemoved { name: Name },
    Revoked { authority: Name, certificates: Vec<Revocation> },
    SetupOpened { username: Username, needs_password: bool, needs_codes: bool, expires: crate::WallTime },
    SetupEnded { username: Username, is_finished: bool },
}

impl LoginEvent {
    pub(crate) fn username(&self) -> Option<&Username> {
        match self {
            LoginEvent::TotpSet(TotpOwner::User(name)) | LoginEvent::TotpRemoved(TotpOwner::User(name)) => Some(name),
            LoginEvent::SetupOpened { username, .. } | LoginEvent::SetupEnded { username, .. } => Some(username),
            _ => None,
        }
    }
}
