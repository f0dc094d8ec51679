//! The bytes of messages between nodes: a version, then postcard. The version changes apart from that of stored bytes.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Every message begins with it, and the hello names it.
pub const VERSION: u8 = 1;
/// An append may carry 1,024 entries, an entry up to 512 KiB; openraft splits what is refused.
pub const MESSAGE_MAX: usize = 64 << 20;

#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("a peer's message has version {0}, and this program speaks version {VERSION}")]
    OtherVersion(u8),
    #[error("bytes are damaged: {0}")]
    Damaged(#[from] postcard::Error),
}

pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::to_extend(value, vec![VERSION]).expect("messages hold no type that postcard cannot encode")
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

    /// The engine's requests travel in its own layout: a release of it with another one needs another `VERSION`.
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
