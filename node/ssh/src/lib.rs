//! The SSH front end: listeners, the gated socket, and russh with our own SFTP engine inside its data callback.
//!
//! No russh type leaves this crate, and it decides no permission or quota. Start reading at [`SshServer`]. The module
//! `connection` runs one connection, and `handler` serves the client's requests.

mod accept;
mod command;
mod config;
mod connection;
mod error;
mod handler;
mod host_keys;
mod listener;
pub mod local;
mod penalties;
mod policy;
mod proxy;
mod pulse;
mod server;
mod shared;
mod sock;
mod startups;
mod throttle;
mod turned_away;

#[cfg(test)]
mod plain_tests;

pub use command::Program;
pub use config::{Algorithms, Config, Limits, Listen, ProxyProtocol, Reloadable};
pub use error::Error;
pub use host_keys::{ExportedKey, HostKeyError, HostKeys, RSA_RISK, generate_host_keys};
pub use penalties::PenaltyRules;
pub use server::{Handle, SshServer};
