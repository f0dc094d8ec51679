//! What the front end is told: where it listens, its keys, its bounds.

use std::net::SocketAddr;
use std::time::Duration;

use flotilla_auth::Cidr;

use crate::command::Program;
use crate::host_keys::HostKeys;
use crate::penalties::PenaltyRules;

/// Everything of `[sftp]`.
pub struct Config {
    pub listen: Vec<Listen>,
    /// Peers whose PROXY header is believed. Others are closed at a listener that requires one.
    pub trusted_proxies: Vec<Cidr>,
    pub host_keys: HostKeys,
    pub algorithms: Algorithms,
    /// Shown before the login, if not empty.
    pub login_banner: String,
    pub limits: Limits,
    pub engine: flotilla_sftp::Config,
}

/// What can change while the front end runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reloadable {
    pub trusted_proxies: Vec<Cidr>,
    pub login_grace: Duration,
    pub connections: usize,
    /// See [`Limits::idle`]; holds for sessions that are open, too.
    pub idle: Duration,
}

/// Which key exchanges and MACs are offered. `default` adds those that only older clients need, last in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Algorithms {
    #[default]
    Default,
    Strict,
}

impl Reloadable {
    pub fn of(trusted_proxies: Vec<Cidr>, limits: &Limits) -> Self {
        Reloadable {
            trusted_proxies,
            login_grace: limits.login_grace,
            connections: limits.connections,
            idle: limits.idle,
        }
    }
}

/// One address to listen on.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a table such as { address = \"0.0.0.0:2022\" }")]
pub struct Listen {
    pub address: SocketAddr,
    #[serde(default)]
    pub proxy_protocol: ProxyProtocol,
}

/// Whether connections begin with a PROXY header. Waiting for an optional one would delay our identification string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ProxyProtocol {
    #[default]
    Off,
    Required,
}

/// Bounds of the front end. Every one has a default that suits a node of a few thousand users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// From this many connections without a login on, some are dropped at random, before key exchange.
    pub startups_begin: usize,
    /// Percent of new connections that are dropped at `startups_begin`; it rises to all of them at `startups_full`.
    pub startups_percent: u32,
    pub startups_full: usize,
    /// Connections without a login from one source address (IPv6: /64). Drops meet sources with many of them first.
    pub startups_per_source: usize,
    /// For sources whose connections come to nothing.
    pub penalties: PenaltyRules,
    /// Connections of this node, logged in or not.
    pub connections: usize,
    /// From the connection to the end of the login.
    pub login_grace: Duration,
    /// For the PROXY header, and again for the client's identification string.
    pub first_bytes: Duration,
    /// One credential: the wait for an election, for ghosts.
    pub authentication: Duration,
    /// What a client may send before its login is accepted, in bytes: key exchange, offers and passwords fit many times.
    pub handshake_bytes: usize,
    pub password_attempts: usize,
    pub key_offers: usize,
    pub channels_per_connection: usize,
    /// What clients may run.
    pub commands: Vec<Program>,
    /// Renew keys after so many bytes in either direction; at most 1 GiB.
    pub rekey_bytes: usize,
    /// A session ends that has asked for nothing and moved nothing for so long; zero: never.
    pub idle: Duration,
    /// A client that says nothing gets a message after each of these, which shows balancers that the connection is in use.
    pub keepalive: Duration,
    /// A client's machine that has acknowledged nothing for so long is gone.
    pub lost: Duration,
    /// After a drain began, for transfers to finish. Who transfers nothing is cut sooner.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            startups_begin: 128,
            startups_percent: 30,
            startups_full: 512,
            startups_per_source: 256,
            penalties: PenaltyRules::default(),
            connections: 10_000,
            login_grace: Duration::from_secs(30),
            first_bytes: Duration::from_secs(10),
            authentication: Duration::from_secs(8),
            handshake_bytes: 64 * 1024,
            password_attempts: 6,
            key_offers: 20,
            channels_per_connection: 10,
            commands: Program::ALL.into(),
            rekey_bytes: 1 << 30,
            idle: Duration::from_secs(15 * 60),
            keepalive: Duration::from_secs(15),
            lost: Duration::from_secs(60),
            drain: Duration::from_secs(30),
        }
    }
}
