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
    use flotilla_cluster::report::{MountFlaw, NodeReport};
    use openraft::raft::AppendEntriesRequest;
    use openraft::vote::leader_id_std::CommittedLeaderId;

    use super::*;
    use crate::net::messages::ManageResponse;
    use crate::types::{LogId, Payload, RaftEntry, TypeConfig, Vote};

    #[test]
    fn reports_pass_between_nodes_with_and_without_mount_flaws() {
        let answer = |mount_flaws| {
            ManageResponse::Report(Some(Box::new(NodeReport { at: 7, mount_flaws, ..NodeReport::default() })))
        };
        let flawed = answer(vec![MountFlaw { storage: "s".into(), option: "o".into(), harm: "h".into() }]);
        // A report of 0.2.0 has 19 values after its time.
        let released = [&[VERSION, 10, 1, 7][..], &[0; 19]].concat();

        assert_eq!(decode::<ManageResponse>(&released).unwrap(), answer(Vec::new()));
        assert_eq!(decode::<[u8; 22]>(&encode(&flawed)).unwrap(), released[1..]);
        assert_eq!(decode::<ManageResponse>(&encode(&flawed)).unwrap(), flawed);

        // A report of 0.3.0 ends after its flaws.
        let with_flaws = [&released[..], &[1, 1, b's', 1, b'o', 1, b'h']].concat();
        assert_eq!(decode::<ManageResponse>(&with_flaws).unwrap(), flawed);
        assert!(encode(&flawed).starts_with(&with_flaws));
    }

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
