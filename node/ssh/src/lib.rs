//! The SSH server. It runs russh on a socket that can be closed by force, and passes channel data to our own SFTP
//! engine.
//!
//! This crate exposes no russh type, and makes no permission or quota decisions. Start reading at [`SshServer`]. The
//! module `connection` runs one connection, and `handler` serves the client's requests.

mod algorithms;
mod command;
mod config;
mod connection;
mod error;
mod handler;
mod host_keys;
mod liveness;
pub mod local;
mod policy;
mod refusal;
mod server;
mod shared;
mod stream;

#[cfg(test)]
mod plain_tests;

pub use algorithms::Offer;
pub use command::Program;
pub use config::{Config, Limits};
pub use error::Error;
pub use flotilla_auth::algorithms::{AlgorithmList, Algorithms, ListError};
pub use flotilla_net::ReloadableConfig;
pub use flotilla_net::listener::{Listen, ProxyProtocol};
pub use flotilla_net::penalties::PenaltyRules;
pub use host_keys::{ExportedKey, HostKeyError, HostKeys, KeyType, generate_host_keys};
pub use server::{Handle, SshServer};
