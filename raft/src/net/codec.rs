//! The encoding of peer messages: a version byte, then postcard. The version is independent of the storage format's.

use flotilla_model::codec::{PostcardError, append};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The wire version. Every message begins with it, and the hello includes it.
pub const VERSION: u8 = 1;
/// The maximum message size. An append may carry 1,024 entries of up to 1 MiB, and openraft splits a refused one.
pub const MESSAGE_MAX: usize = 64 << 20;

#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("a peer's message has version {0}, and this program speaks version {VERSION}")]
    OtherVersion(u8),
    #[error("bytes are damaged: {0}")]
    Damaged(#[from] PostcardError),
}

pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    append(&mut bytes, value);
    bytes
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    match postcard::take_from_bytes(bytes)? {
        (VERSION, rest) => Ok(postcard::from_bytes(rest)?),
        (other, _) => Err(DecodeError::OtherVersion(other)),
    }
}

#[cfg(test)]
mod tests {
    use openraft::raft::AppendEntriesRequest;
    use openraft::vote::leader_id_std::CommittedLeaderId;

    use super::*;
    use crate::types::{LogId, Payload, RaftEntry, TypeConfig, Vote};

    /// openraft's requests are sent in its own serde layout. A release that changes the layout needs a new `VERSION`.
    #[test]
    fn an_append_has_the_bytes_of_its_version_and_another_version_is_named() {
        let id = |index| LogId::new(CommittedLeaderId::new(7), index);
        let payload = openraft::EntryPayload::Normal(Payload(vec![99].into()));
        let append = AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new_committed(7, 2),
            prev_log_id: Some(id(40)),
            entries: vec![RaftEntry { log_id: id(41), payload }],
            leader_commit: Some(id(39)),
        };
        assert_eq!(encode(&append), [1, 7, 1, 2, 1, 1, 7, 40, 1, 7, 41, 1, 1, 99, 1, 7, 39]);
        assert!(matches!(decode::<u8>(&[2, 0]), Err(DecodeError::OtherVersion(2))));
    }
}
