//! Consensus on openraft: the log store, the peer network, proposals, leases and the leader's tasks.
//!
//! Other crates use [`RaftNode`] and [`Handle`], which implements [`flotilla_cluster::Cluster`]. No openraft, sled or
//! tonic type leaves this crate. It implements sections 1 and 9 and rule 3.3 of `docs/protocol.md`.

mod blocking;
mod bootstrap;
mod config;
mod core;
mod engine;
mod folder;
mod handle;
mod lease;
mod machine;
mod manage;
mod members;
mod metric;
mod net;
mod node;
pub mod pki;
mod priority;
mod propose;
mod quorum;
mod read;
mod recover;
mod restore;
pub mod roster;
mod runtime;
mod shared;
mod snapshot;
mod start_error;
mod store;
mod types;
#[cfg(feature = "simulation")]
mod witness;

pub use config::{Config, PeerAddress, Route, StoreChoice, Timing};
pub use folder::FolderError;
pub use handle::Handle;
pub use net::{
    JOIN_VERSION, JoinError, JoinHandler, JoinRequest, JoinResponse, JoinSecret, Presence, ProvenResponse,
    SecretJoinError, Welcome, find_node, join, join_with_secret,
};
pub use node::RaftNode;
pub use recover::{RecoverError, RecoveryReport, recover};
pub use restore::{LOST_AND_FOUND, restore_folder};
pub use start_error::StartError;
#[doc(hidden)]
pub mod testing;
