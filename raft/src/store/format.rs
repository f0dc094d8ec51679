//! The on-disk format of a node's consensus data, version 1.
//!
//! | file in the data folder | content |
//! |---|---|
//! | `VERSION` | CRC, then postcard: the format's number |
//! | `CLUSTER` | CRC, then postcard: the cluster id and node id |
//! | `START` | CRC, then postcard: the store's identity, its starts, and a peer's final refusal |
//! | `ROSTER` | CRC, then postcard: the members with their keys |
//! | `ACKS` | CRC, then postcard: what each peer had acknowledged when this node last refused one |
//! | `PEERS` | written by releases up to 0.2.0. It is ignored, because it may hold a clone's start. |
//! | `log/sled.N/` | a sled store. The highest N that holds the file `COMPLETE` is the log. |
//! | `log/log.redb` | a redb store, in place of sled's |
//! | `snapshots/INDEX.fls` | `FLSNAP1\n`, then frames: a [`SnapshotHead`], the state's chunks, an empty frame |
//!
//! | record | key in sled | table and key in redb | value |
//! |---|---|---|---|
//! | [`Vote`] | `v` | `rest`, `vote` | CRC, record |
//! | [`LogId`], last committed | `c` | `rest`, `committed` | CRC, record |
//! | [`LogId`], last purged | `p` | `rest`, `purged` | CRC, record |
//! | [`Entry`] | | `entries`, index | CRC, record |
//! | [`Entry`] | `e`, index (8 bytes), chunk (2 bytes), big-endian | | length, CRC, record, in chunks of 4,032 bytes |
//!
//! A length and a CRC (CRC32) have four bytes, little-endian. A frame is a length, a CRC and the bytes. A record is a
//! version byte, then postcard. Postcard writes fields and variants by position, so their order below is the format.
//! Commands and the state's chunks belong to `flotilla_model`.

#[cfg(test)]
mod released;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use flotilla_model::codec;
use openraft::vote::leader_id_std::CommittedLeaderId;
use openraft::{BasicNode, EntryPayload};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::types::{self, Payload};

#[derive(Serialize, Deserialize)]
pub struct LogId {
    term: u64,
    index: u64,
}

#[derive(Serialize, Deserialize)]
pub struct Vote {
    term: u64,
    /// The node that was voted for. Always `Some`.
    node: Option<u64>,
    committed: bool,
}

#[derive(Serialize, Deserialize)]
pub struct Entry {
    id: LogId,
    content: Content,
}

#[derive(Serialize, Deserialize)]
enum Content {
    Blank,
    Commands(Payload),
    Members(Members),
}

#[derive(Serialize, Deserialize)]
pub struct Members {
    /// The ids of the voters: one set, or two during joint consensus.
    voters: Vec<BTreeSet<u64>>,
    /// The addresses of voters and learners.
    addresses: BTreeMap<u64, String>,
}

#[derive(Serialize, Deserialize)]
pub struct SnapshotHead {
    last: Option<LogId>,
    members_since: Option<LogId>,
    members: Members,
    /// An unused field that is part of the format. Always empty.
    name: String,
}

/// Converts an openraft type to and from its on-disk record.
pub trait DiskFormat: Sized {
    type Record: Serialize + DeserializeOwned;

    fn to_record(&self) -> Self::Record;
    fn from_record(record: Self::Record) -> io::Result<Self>;
}

pub fn encode(value: &impl DiskFormat) -> Vec<u8> {
    codec::encode(&value.to_record())
}

pub fn decode<T: DiskFormat>(bytes: &[u8]) -> io::Result<T> {
    T::from_record(codec::decode(bytes).map_err(invalid)?)
}

fn invalid(why: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

impl DiskFormat for types::LogId {
    type Record = LogId;

    fn to_record(&self) -> LogId {
        LogId { term: self.leader_id.term, index: self.index }
    }

    fn from_record(id: LogId) -> io::Result<Self> {
        Ok(Self::new(CommittedLeaderId::new(id.term), id.index))
    }
}

impl DiskFormat for types::Vote {
    type Record = Vote;

    fn to_record(&self) -> Vote {
        Vote { term: self.leader_id.term, node: Some(self.leader_id.voted_for), committed: self.committed }
    }

    fn from_record(vote: Vote) -> io::Result<Self> {
        let node = vote.node.ok_or_else(|| invalid("a vote names no node"))?;
        Ok(Self { committed: vote.committed, ..Self::new(vote.term, node) })
    }
}

impl DiskFormat for types::RaftEntry {
    type Record = Entry;

    fn to_record(&self) -> Entry {
        let content = match &self.payload {
            EntryPayload::Blank => Content::Blank,
            EntryPayload::Normal(commands) => Content::Commands(commands.clone()),
            EntryPayload::Membership(members) => Content::Members(members.to_record()),
        };
        Entry { id: self.log_id.to_record(), content }
    }

    fn from_record(entry: Entry) -> io::Result<Self> {
        let payload = match entry.content {
            Content::Blank => EntryPayload::Blank,
            Content::Commands(commands) => EntryPayload::Normal(commands),
            Content::Members(members) => EntryPayload::Membership(DiskFormat::from_record(members)?),
        };
        Ok(Self { log_id: DiskFormat::from_record(entry.id)?, payload })
    }
}

impl DiskFormat for openraft::Membership<u64, BasicNode> {
    type Record = Members;

    fn to_record(&self) -> Members {
        let addresses = self.nodes().map(|(id, node)| (*id, node.addr.clone())).collect();
        Members { voters: self.get_joint_config().clone(), addresses }
    }

    fn from_record(members: Members) -> io::Result<Self> {
        let nodes = members.addresses.into_iter().map(|(id, addr)| (id, BasicNode { addr }));
        Self::new(members.voters, nodes.collect::<BTreeMap<_, _>>()).map_err(invalid)
    }
}

impl DiskFormat for types::SnapshotMeta {
    type Record = SnapshotHead;

    fn to_record(&self) -> SnapshotHead {
        SnapshotHead {
            last: self.last_log_id.as_ref().map(DiskFormat::to_record),
            members_since: self.last_membership.log_id().as_ref().map(DiskFormat::to_record),
            members: self.last_membership.membership().to_record(),
            name: String::new(),
        }
    }

    fn from_record(head: SnapshotHead) -> io::Result<Self> {
        let since = head.members_since.map(DiskFormat::from_record).transpose()?;
        Ok(Self {
            last_log_id: head.last.map(DiskFormat::from_record).transpose()?,
            last_membership: types::Membership::new(since, DiskFormat::from_record(head.members)?),
        })
    }
}
