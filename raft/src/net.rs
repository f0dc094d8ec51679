//! The network between nodes. Each peer gets three connections, which use mutual TLS and begin with a handshake of our
//! own, the hello.

mod append_stream;
mod calls;
mod clock_conflicts;
mod codec;
mod connect;
mod exclusion;
mod factory;
mod hello;
mod join;
mod memory;
mod messages;
mod outages;
mod peers;
mod raft_messages;
mod server;
mod service;
mod tls;

pub use calls::{CallError, PeerRpc};
pub use connect::reach;
pub use factory::NetworkFactory;
pub use hello::HelloContext;
pub use join::{
    JoinError, JoinHandler, JoinHandlerSlot, JoinRequest, JoinResponse, JoinSecret, Presence, ProvenResponse,
    SecretJoinError, VERSION as JOIN_VERSION, Welcome, find_node, join, join_with_secret,
};
pub use messages::{ManageRequest, ManageResponse};
pub use peers::Peers;
pub use server::PeerServer;
pub use service::PeerService;
#[cfg(feature = "simulation")]
pub use tls::PeerIdentity;
pub use tls::Tls;

/// The gRPC client and server, generated from `proto/peer.proto`. A test checks that the code is up to date.
#[allow(clippy::all, clippy::pedantic, unused_qualifications, rust_2018_idioms, missing_docs)]
pub mod wire {
    include!("gen/flotilla.peer.v1.rs");
}
