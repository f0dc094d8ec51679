//! Password hashing and verification. New hashes use argon2id, and hashes from other systems are verified as they are.
//! The cost of a stored hash is checked before it is computed.

use std::time::Duration;

use crate::kind::{self, argon2};
use crate::stored::HashKind;

/// The maximum password length. A longer password cannot be set, and never matches at a login.
pub const MAX_PASSWORD_BYTES: usize = 1024;

/// An error from creating or parsing a password hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HashError {
    #[error("the password is empty")]
    Empty,
    #[error("the password is longer than 1024 bytes")]
    TooLong,
    #[error("no hash of a known kind")]
    Unknown,
    #[error("hashes of the kind {} are not verified: the user needs a new password", .0.name())]
    NotVerified(HashKind),
    #[error("the {} hash is damaged, cut off, or in a form that is not known", .0.name())]
    Damaged(HashKind),
    #[error("the hash asks for more than {0}")]
    TooCostly(&'static str),
    #[error("the password could not be hashed")]
    Failed,
}

/// The time and memory that one verification takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cost {
    /// The estimated time of one verification on one core of a server.
    pub time: Duration,
    pub memory_bytes: u64,
}

/// Hashes a password with a fresh salt, in tens of milliseconds. Uses OWASP's first choice: argon2id with 19 MiB, 2
/// passes and 1 lane.
pub fn hash_password(password: &[u8]) -> Result<String, HashError> {
    if password.is_empty() {
        return Err(HashError::Empty);
    }
    if password.len() > MAX_PASSWORD_BYTES {
        return Err(HashError::TooLong);
    }
    argon2::hash(password, &rand::random()).ok_or(HashError::Failed)
}

/// Returns the argon2id digest of a secret with the given salt. Brute-forcing the digest is as slow as brute-forcing a
/// stored password hash.
pub fn harden(secret: &[u8; 32], salt: &[u8; 16]) -> Result<[u8; 32], HashError> {
    argon2::digest(secret, salt).ok_or(HashError::Failed)
}

/// Validates the format and cost of a hash without computing it, and returns the cost.
pub fn check_hash(stored: &str) -> Result<Cost, HashError> {
    kind::parse(stored).map(|hash| hash.cost)
}

/// Returns whether the password matches the hash. The hash's parameters set the cost, and the comparison takes constant
/// time.
pub fn verify_password(stored: &str, password: &[u8]) -> Result<bool, HashError> {
    kind::parse(stored).map(|hash| (hash.verify)(password))
}
