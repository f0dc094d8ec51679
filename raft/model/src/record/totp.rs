//! The enrolment of a user or an admin for one-time codes (RFC 6238).

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{LogIndex, Name, RecordKind, SealedSecret, State, User, Username};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TotpOwner {
    User(Username),
    Admin(Name),
}

/// An enrolment. It outlives a lost secret, so a restore without the cluster key lets nobody in without a code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totp {
    pub owner: TotpOwner,
    /// The protocols over which a user needs a code. An admin needs one with every password login.
    pub protocols: Vec<String>,
    /// The 30-second step of the last used code.
    pub last_step: u64,
    /// The log index of the enrolment.
    pub revision: LogIndex,
}

impl TotpOwner {
    pub fn kind(&self) -> RecordKind {
        match self {
            TotpOwner::User(_) => RecordKind::User,
            TotpOwner::Admin(_) => RecordKind::Admin,
        }
    }

    pub fn name(&self) -> &str {
        match self {
            TotpOwner::User(name) => name.as_str(),
            TotpOwner::Admin(name) => name.as_str(),
        }
    }

    /// Returns the name of the owner's [`SealedSecret`].
    pub fn secret_name(&self) -> String {
        format!("{}/totp/{}:{}", SealedSecret::OF_USERS, self.kind().word(), self.name())
    }
}

impl fmt::Display for TotpOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind().word(), self.name())
    }
}

impl State {
    pub fn totp(&self, owner: &TotpOwner) -> Option<&Arc<Totp>> {
        self.totps.get(owner)
    }

    pub fn totps(&self) -> impl Iterator<Item = &Arc<Totp>> {
        self.totps.rows()
    }

    /// Returns whether a login over `protocol` needs a code. A rule can demand one of a user who is not enrolled.
    /// The portal can change credentials, so it needs a code if any protocol does.
    pub fn needs_code(&self, user: &User, protocol: &str) -> bool {
        let enrolment = self.totp(&TotpOwner::User(user.username.clone()));
        let protocol = crate::Protocol::ALL.into_iter().find(|one| one.filter_name() == protocol);
        let demands = |list: &[String]| protocol.is_some_and(|protocol| protocol.needs_code(list));

        demands(&user.rules.two_factor_protocols) || enrolment.is_some_and(|row| demands(&row.protocols))
    }
}
