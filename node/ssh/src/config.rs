//! The SSH server's configuration: listeners, host keys and limits.

use std::time::Duration;

use flotilla_auth::Cidr;
use flotilla_net::listener::Listen;
use flotilla_net::penalties::PenaltyRules;
use flotilla_net::startups::StartupLimits;
use flotilla_net::{AdmissionConfig, ReloadableConfig};

use crate::algorithms::Offer;
use crate::command::Program;
use crate::host_keys::HostKeys;

/// The settings of the `[sftp]` section.
pub struct Config {
    pub listen: Vec<Listen>,
    /// The peers whose PROXY header is trusted. A listener that requires the header disconnects all other peers.
    pub trusted_proxies: Vec<Cidr>,
    pub host_keys: HostKeys,
    pub algorithms: Offer,
    /// The server's name in its identification string, after `SSH-2.0-`.
    pub identification: String,
    /// Shown before the login, if not empty.
    pub login_banner: String,
    pub limits: Limits,
    pub engine: flotilla_sftp::Config,
}

impl Config {
    pub(crate) fn admission(&self) -> AdmissionConfig {
        AdmissionConfig {
            startups: self.limits.startups(),
            penalties: self.limits.penalties.clone(),
            header_timeout: self.limits.first_bytes,
            reloadable: self.limits.reloadable(self.trusted_proxies.clone()),
        }
    }
}

/// The limits and timeouts of the SSH server. The defaults suit a node with a few thousand users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The number of unauthenticated connections at which random drops begin. Drops happen before the key exchange.
    pub startups_begin: usize,
    /// The percentage of new connections that are dropped at `startups_begin`. It reaches 100 by `startups_full`.
    pub startups_percent: u32,
    pub startups_full: usize,
    /// The maximum number of unauthenticated connections from one source address (IPv6: /64). Random drops affect only
    /// sources with many of them.
    pub startups_per_source: usize,
    /// The penalties for sources whose connections end without a login.
    pub penalties: PenaltyRules,
    /// The maximum number of connections to this node, logged in or not.
    pub connections: usize,
    /// The time allowed from connecting to the end of the login.
    pub login_grace: Duration,
    /// The shorter time that is allowed while `startups_begin` or more connections are logging in.
    pub crowded_grace: Duration,
    /// The time allowed for the PROXY header, and again for the client's identification string.
    pub first_bytes: Duration,
    /// The time allowed for checking one credential. It includes waiting for a Raft election, and for the user's dead
    /// sessions to stop counting against `max_sessions`.
    pub authentication: Duration,
    /// The number of bytes that a client may send before its login is accepted. The key exchange, key offers and
    /// passwords need only a fraction of the default.
    pub handshake_bytes: usize,
    pub password_attempts: usize,
    pub key_offers: usize,
    /// Whether a login may begin with a keyboard-interactive prompt for the password.
    pub keyboard_interactive: bool,
    pub channels_per_connection: usize,
    /// The commands that clients may run.
    pub commands: Vec<Program>,
    /// The number of bytes in either direction after which keys are renewed. At most 1 GiB.
    pub rekey_bytes: usize,
    /// The time without requests or transfers after which a session ends. Zero means never.
    pub idle: Duration,
    /// The interval of keepalives to a silent client. They show load balancers that the connection is in use.
    pub keepalive: Duration,
    /// The time without a TCP acknowledgement after which the client's machine counts as gone.
    pub lost: Duration,
    /// The time that transfers get to finish once the node begins to drain. Connections without a transfer are closed
    /// sooner.
    pub drain: Duration,
}

impl Limits {
    /// Returns the settings that can change while the server runs.
    pub fn reloadable(&self, trusted_proxies: Vec<Cidr>) -> ReloadableConfig {
        ReloadableConfig {
            trusted_proxies,
            login_grace: self.login_grace,
            connections: self.connections,
            idle: self.idle,
        }
    }

    fn startups(&self) -> StartupLimits {
        StartupLimits {
            begin: self.startups_begin,
            percent: self.startups_percent,
            full: self.startups_full,
            per_source: self.startups_per_source,
            crowded_grace: self.crowded_grace,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        let startups = StartupLimits::default();
        Limits {
            startups_begin: startups.begin,
            startups_percent: startups.percent,
            startups_full: startups.full,
            startups_per_source: startups.per_source,
            penalties: PenaltyRules::default(),
            connections: 10_000,
            login_grace: Duration::from_secs(120),
            crowded_grace: startups.crowded_grace,
            first_bytes: Duration::from_secs(10),
            authentication: Duration::from_secs(8),
            handshake_bytes: 64 * 1024,
            password_attempts: 6,
            key_offers: 20,
            keyboard_interactive: false,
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
