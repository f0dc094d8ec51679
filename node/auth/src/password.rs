//! Password hashes: new ones are argon2id, those of other systems are verified as they are. What a stored string asks for is bounded
//! before it is computed.

use std::time::Duration;

use crate::kind::{self, argon2};
use crate::stored::Kind;

/// A longer password is refused when set and never hashed when presented.
pub const MAX_PASSWORD_BYTES: usize = 1024;

/// Why a hash cannot be made or used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HashError {
    #[error("the password is empty")]
    Empty,
    #[error("the password is longer than 1024 bytes")]
    TooLong,
    #[error("no hash of a known kind")]
    Unknown,
    #[error("hashes of the kind {} are not verified: the user needs a new password", .0.name())]
    NotVerified(Kind),
    #[error("the {} hash is damaged, cut off, or in a form that is not known", .0.name())]
    Damaged(Kind),
    #[error("the hash asks for more than {0}")]
    TooCostly(&'static str),
    #[error("the password could not be hashed")]
    Failed,
}

/// What one verification takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cost {
    /// An estimate, for one core of a server.
    pub time: Duration,
    pub memory_bytes: u64,
}

/// Hashes a password with a fresh salt (argon2id, 19 MiB, 2 passes, 1 lane: OWASP's first choice). Takes tens of milliseconds.
pub fn hash_password(password: &[u8]) -> Result<String, HashError> {
    if password.is_empty() {
        return Err(HashError::Empty);
    }
    if password.len() > MAX_PASSWORD_BYTES {
        return Err(HashError::TooLong);
    }
    argon2::hash(password, &rand::random()).ok_or(HashError::Failed)
}

/// A digest of secret bytes that is the same each time and costs as much to guess at as a stored password.
pub fn harden(secret: &[u8; 32], salt: &[u8; 16]) -> Result<[u8; 32], HashError> {
    argon2::digest(secret, salt).ok_or(HashError::Failed)
}

/// Whether a hash can be used at all: its form and its cost. Nothing is computed.
pub fn check_hash(stored: &str) -> Result<Cost, HashError> {
    kind::parse(stored).map(|hash| hash.cost)
}

/// Compares in constant time. Takes as long as the stored hash asks for.
pub fn verify_password(stored: &str, password: &[u8]) -> Result<bool, HashError> {
    kind::parse(stored).map(|hash| (hash.opens_with)(password))
}
