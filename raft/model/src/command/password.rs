//! The command that upgrades a password's hash.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{Name, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PasswordOwner {
    User(Username),
    Admin(Name),
}

/// Replaces the hash that a login verified with another hash of the same password, if the old one is still stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradePassword {
    pub of: PasswordOwner,
    /// SHA-256 of the old hash.
    was: [u8; 32],
    pub now: String,
}

impl UpgradePassword {
    pub fn new(of: PasswordOwner, was: &str, now: String) -> Self {
        UpgradePassword { of, was: Sha256::digest(was).into(), now }
    }

    pub(crate) fn replaces(&self, stored: Option<&str>) -> bool {
        stored.is_some_and(|stored| Sha256::digest(stored) == self.was)
    }
}

/// Returns whether a hash uses argon2id, the algorithm for new passwords.
pub fn is_argon2id(hash: &str) -> bool {
    hash.starts_with("$argon2id$")
}
