//! The SSH front end: russh on a gated socket, with our own SFTP engine inside its data callback.
//!
//! No russh type leaves this crate, and it decides no permission or quota. Start reading at [`SshServer`]. The module
//! `connection` runs one connection, and `handler` serves the client's requests.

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

pub use command::Program;
pub use config::{Algorithms, Config, Limits, ReloadableConfig};
pub use error::Error;
pub use flotilla_net::listener::{Listen, ProxyProtocol};
pub use flotilla_net::penalties::PenaltyRules;
pub use host_keys::{ExportedKey, HostKeyError, HostKeys, RSA_RISK, generate_host_keys};
pub use server::{Handle, SshServer};
