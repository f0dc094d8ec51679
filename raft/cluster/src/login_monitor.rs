//! Queries to a node's login monitor, which reports refused logins and banned addresses.
//!
//! The reports are for operators. No decision depends on them.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// The maximum number of rows in one report.
pub const MAX_ROWS: usize = 10_000;

/// The first word of an FTP client's description. It carries the protocol, because peers encode a [`RefusedLogin`] by
/// position and so cannot read a further field.
pub const FTP_CLIENT: &str = flotilla_model::Protocol::Ftp.unnamed_client();
/// The same for a client of the portal.
pub const HTTP_CLIENT: &str = flotilla_model::Protocol::Http.unnamed_client();

/// An operator's query to a node's login monitor. Another node may forward it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginQuery {
    Refused,
    Held,
    /// Lifts the bans in this range (`ADDRESS` or `ADDRESS/BITS`).
    Release {
        range: String,
    },
}

/// The reply to a [`LoginQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginReport {
    Refused(Vec<RefusedLogin>),
    Held(Vec<BannedAddress>),
    Released,
    /// The query is invalid, for this reason.
    Unclear(String),
}

/// A group of login attempts that were refused in the same way. Client-supplied text is truncated but not sanitized.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedLogin {
    /// The time of the last attempt, in Unix milliseconds by the node's clock.
    pub at: u64,
    pub times: u64,
    /// Empty if the client sent no user name.
    pub username: String,
    pub address: IpAddr,
    /// `password` or `publickey`. Empty if the client did not get that far.
    pub method: String,
    /// The client's SSH version string, or a text that begins with [`FTP_CLIENT`] or [`HTTP_CLIENT`].
    pub client: String,
    /// A one-word, machine-readable cause.
    pub cause: String,
    /// A human-readable reason.
    pub reason: String,
}

impl RefusedLogin {
    /// Returns `SFTP`, `FTP` or `HTTP`.
    pub fn protocol(&self) -> &'static str {
        [FTP_CLIENT, HTTP_CLIENT].into_iter().find(|word| self.client.starts_with(word)).unwrap_or("SFTP")
    }
}

/// A banned address. Its connections or logins are refused until the ban ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BannedAddress {
    /// An address, or the network of an IPv6 address.
    pub source: String,
    /// The service that banned the address: `admin`, or `sftp`, which includes FTP.
    pub door: String,
    /// The end of the ban, in Unix milliseconds by the node's clock.
    pub until: u64,
    pub reason: String,
}

/// The list of client addresses that one service of a node (SFTP or the admin API) has banned.
pub trait BanList: Send + Sync + 'static {
    /// Returns the longest-lasting bans, at most [`MAX_ROWS`].
    fn bans(&self) -> Vec<BannedAddress>;

    /// Lifts the bans and penalties of the addresses for which `is_meant` returns `true`. For an IPv6 network,
    /// `is_meant` is called with the network's first address.
    fn release(&self, is_meant: &dyn Fn(IpAddr) -> bool);
}

/// Formats a client address for display. An IPv6 address stands for its /64 network.
pub fn format_source(source: IpAddr) -> String {
    if source.is_ipv6() { format!("{source}/64") } else { source.to_string() }
}
