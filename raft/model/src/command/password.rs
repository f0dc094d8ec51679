//! The command that gives a password a better hash.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{Name, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PasswordOwner {
    User(Username),
    Admin(Name),
}

/// Puts another hash of the same password in the place of one that a login has opened, if that still stands there.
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

/// Whether a stored hash is of the kind that new ones have.
pub fn is_argon2id(hash: &str) -> bool {
    hash.starts_with("$argon2id$")
}
