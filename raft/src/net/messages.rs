//! The messages that nodes exchange, apart from openraft's own messages and forwarded commands.

use flotilla_cluster::login_monitor::{LoginQuery, LoginReport};
use flotilla_cluster::report::NodeReport;
use flotilla_cluster::{ActiveTransfer, LastRequest, StorageRequest};
use flotilla_model::{LogIndex, NodeId, SessionId};
use serde::{Deserialize, Serialize};
use tonic::Response;
use tonic::metadata::MetadataValue;

use super::codec;
use super::wire::Frame;
use crate::folder::StoreStart;
use crate::types::{SnapshotMeta, Vote};

/// First frame of a snapshot stream.
#[derive(Serialize, Deserialize)]
pub struct SnapshotHead {
    pub vote: Vote,
    pub meta: SnapshotMeta,
}

/// Asks a node to respond once it has applied the log up to `index` and ended the sessions that those entries revoke.
#[derive(Serialize, Deserialize)]
pub struct CutsRequest {
    pub index: LogIndex,
    pub within_ms: u64,
}

#[derive(Serialize, Deserialize)]
pub struct ProbeRequest {
    pub sessions: Vec<SessionId>,
}

/// An administrative request for one node, usually relayed by another.
#[derive(Serialize, Deserialize)]
pub enum ManageRequest {
    /// Makes the leader transfer its leadership.
    Transfer {
        to: Option<NodeId>,
        within_ms: u64,
    },
    Drain,
    /// Stores a cluster key that is about to be used.
    OfferKey(String),
    /// Lists the node's cluster keys.
    Keys,
    /// Lists the file transfers that are in progress on the node.
    Transfers,
    /// Lists the time of each session's last request.
    LastRequests,
    /// Queries the node's records of refused logins and banned clients.
    Door(LoginQuery),
    Storages(StorageRequest),
    Archive(Vec<u8>),
    /// Asks for the node's health, rates and past traffic.
    Report {
        asked_at: u64,
    },
    /// Asks whether the client of a session has stalled.
    HasStalled(SessionId),
    /// Asks whether a session on the node has downloaded or written a version of a file.
    HasSeen(flotilla_cluster::SeenVersion),
}

/// The response to a [`ManageRequest`] request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ManageResponse {
    Done,
    Leads(NodeId),
    Keys(String),
    Refused(String),
    Transfers(Vec<ActiveTransfer>),
    /// The outcome is unknown. The requested operation has started and may still take effect.
    Unknown(String),
    LastRequests(Vec<LastRequest>),
    Door(LoginReport),
    Storages(Vec<String>),
    Archive(Vec<u8>),
    Report(Option<Box<NodeReport>>),
    HasStalled(bool),
    HasSeen(bool),
}

/// The gRPC metadata key for the [`StoreStart`] in an append response. The value identifies the responding process.
const START: &str = "flotilla-start-bin";

/// Adds `start` to a response's metadata, so that the leader knows which process of this node acknowledged the entries
/// (see `PeerMemory`).
pub fn with_start<T>(start: &StoreStart, mut response: Response<T>) -> Response<T> {
    response.metadata_mut().insert_bin(START, MetadataValue::from_bytes(&codec::encode(start)));
    response
}

/// Reads from a response's metadata the [`StoreStart`] that identifies the responding process.
pub fn start_of<T>(response: &Response<T>) -> Result<StoreStart, String> {
    let value = response.metadata().get_bin(START).and_then(|value| value.to_bytes().ok());
    let value = value.ok_or("the response does not identify the start of its store")?;
    codec::decode(&value).map_err(|error| format!("cannot decode the store's start in the response: {error}"))
}

pub fn frame<T: Serialize>(value: &T) -> Frame {
    Frame { body: codec::encode(value) }
}

pub fn body<T: serde::de::DeserializeOwned>(frame: &Frame) -> Result<T, codec::DecodeError> {
    codec::decode(&frame.body)
}
