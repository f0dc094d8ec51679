//! The FTP server's configuration.

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::listener::ProxyProtocol;
use rustls::server::ResolvesServerCert;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The settings of the `[ftp]` section.
pub struct Config {
    pub listen: Vec<Listen>,
    /// The lines above the greeting.
    pub login_banner: String,
    /// The source of the certificate, which is asked at each full handshake. Only listeners without TLS need none.
    pub certificate: Option<Arc<dyn ResolvesServerCert>>,
    /// Whether a data connection must resume the TLS session of its control connection.
    pub require_reuse: bool,
    /// This node's block of passive ports.
    pub passive_ports: RangeInclusive<u16>,
    /// Whether PORT and EPRT are served.
    pub active: bool,
    pub upload_end: UploadEnd,
    /// The time allowed for a data connection to arrive, and again for its TLS handshake.
    pub data_timeout: Duration,
    /// The time that transfers get to finish once the node begins to drain.
    pub drain: Duration,
    /// `None` without `ftp.cluster_ports`.
    pub relay: Option<RelayConfig>,
}

/// The settings for relaying data connections between nodes, where the balancer does not route by port.
#[derive(Clone)]
pub struct RelayConfig {
    /// The passive ports of all nodes.
    pub cluster_ports: RangeInclusive<u16>,
    /// The IP address of the peer listener, with `ftp.relay_port`.
    pub listen: SocketAddr,
    /// Returns the cluster key that encrypts the replicated secrets now. Only current members know it.
    pub cluster_key: Arc<dyn Fn() -> Option<String> + Send + Sync>,
}

/// One address on which to accept control connections.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a table such as { address = \"0.0.0.0:2121\" }")]
#[schemars(rename = "FtpListen")]
pub struct Listen {
    /// The IP address and the port.
    pub address: SocketAddr,
    /// With `required`, each connection must come from a trusted proxy, and begin with a PROXY header of version 1 or
    /// 2.
    #[serde(default)]
    pub proxy_protocol: ProxyProtocol,
    #[serde(default)]
    pub tls: TlsMode,
    /// The IPv4 address in the reply to PASV. Default: the address that the client connected to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<Ipv4Addr>,
}

/// How a listener uses TLS. `required` demands AUTH TLS before the login, and TLS for data. `implicit` begins with the
/// handshake. `optional` leaves it to the client. `off` serves only plain FTP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    #[default]
    Required,
    Implicit,
    Optional,
    Off,
}

/// Which end of a data connection completes an upload. `careful` demands TLS's `close_notify`, or without TLS a client
/// that waits for the reply. `any` accepts every end but a reset or an ABOR.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UploadEnd {
    #[default]
    Careful,
    Any,
}
