//! The encoding of entries and records: a version byte, then postcard.
//!
//! A new format needs a new version number and a migration.

use std::convert::Infallible;

use serde::{Serialize, de::DeserializeOwned};

use crate::Entry;

/// The only version so far.
const V1: u8 = 1;

/// Why postcard cannot decode a slice of bytes.
pub type PostcardError = postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>;

/// An error in decoding stored or received bytes.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("version {0} is newer than this program knows (1): start a newer program on this data")]
    NewerVersion(u8),
    #[error("bytes are damaged: {0}")]
    Damaged(#[from] PostcardError),
    #[error("bytes are damaged: empty")]
    Empty,
}

pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![V1];
    append(&mut bytes, value);
    bytes
}

/// Appends a value's encoding, without a version.
pub fn append(bytes: &mut Vec<u8>, value: &impl Serialize) {
    postcard::to_extend(value, bytes).expect("records hold no type that postcard cannot encode");
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    match bytes.split_first() {
        None => Err(DecodeError::Empty),
        Some((&V1, rest)) => Ok(postcard::from_bytes(rest)?),
        Some((&version, _)) => Err(DecodeError::NewerVersion(version)),
    }
}

impl Entry {
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        decode(bytes)
    }
}
