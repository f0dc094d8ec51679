//! The `[ftp]` section and its validation.

use std::net::SocketAddr;
use std::path::PathBuf;

use flotilla_ftp::{Listen, TlsMode, UploadEnd};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check::ProblemCollector;
use super::{Config, PortRange, ProxyProtocol};
use crate::addresses;

/// The largest range of data ports. Each port has an open socket for as long as the node runs.
const MAX_DATA_PORTS: usize = 1_024;

/// FTP and FTPS. Timeouts, penalties, trusted proxies, connection limits and upload rules are those of `[sftp]`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct FtpSection {
    /// The listeners for control connections. FTP is off without one.
    pub listen: Vec<Listen>,
    /// The `HOST` or `HOST:PORT` that partners connect to. Default: the host of `sftp.public_address`.
    pub public_address: String,
    /// The certificate of the listeners.
    pub tls: FtpTlsSection,
    /// This node's ports for data connections, at most 1,024. Behind a balancer, each node needs its own.
    pub passive_ports: PortRange,
    /// The passive ports of all nodes, at most 1,024. Set it where the balancer does not route by port.
    pub cluster_ports: Option<PortRange>,
    /// The port for data connections that other nodes relay. It is opened only with `cluster_ports`, on the address of
    /// `peers.listen`.
    pub relay_port: u16,
    /// Serves PORT and EPRT, except behind a proxy.
    pub active: bool,
    /// Which end of a data connection completes an upload. `careful` demands TLS's `close_notify`, or without TLS a
    /// client that waits for the reply. `any` accepts every end but a reset or an ABOR. Prefer [the setting of one
    /// user](ftp.md#a-partners-quirks), which overrides this.
    pub upload_end: UploadEnd,
    /// How long a transfer waits for its data connection, from 1 to 3,600 seconds.
    #[schemars(range(min = 1, max = 3_600))]
    pub data_timeout_seconds: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct FtpTlsSection {
    /// PEM chain of the certificate, leaf first. Required unless all listeners have `tls = "off"`.
    pub certificate_file: Option<PathBuf>,
    /// PEM private key of that certificate, without a passphrase. Only its owner may read it.
    pub key_file: Option<PathBuf>,
    /// Refuses data connections that do not resume the TLS session of their control connection. Without it, clients
    /// behind one NAT can take each other's transfers. Prefer [the setting of one user](ftp.md#a-partners-quirks), which
    /// overrides this.
    pub require_reuse: bool,
}

impl Default for FtpTlsSection {
    fn default() -> Self {
        FtpTlsSection { certificate_file: None, key_file: None, require_reuse: true }
    }
}

impl Default for FtpSection {
    fn default() -> Self {
        FtpSection {
            listen: Vec::new(),
            public_address: String::new(),
            tls: FtpTlsSection::default(),
            passive_ports: PortRange(50_000..=50_009),
            cluster_ports: None,
            relay_port: 7022,
            active: false,
            upload_end: UploadEnd::default(),
            data_timeout_seconds: 30,
        }
    }
}

impl FtpSection {
    /// Returns the first listener that offers TLS.
    pub fn tls_listener(&self) -> Option<&Listen> {
        self.listen.iter().find(|listen| listen.tls != TlsMode::Off)
    }

    /// Returns the address of the relay port, if it is opened.
    pub fn relay_address(&self, peers: SocketAddr) -> Option<SocketAddr> {
        self.cluster_ports.as_ref().map(|_| SocketAddr::new(peers.ip(), self.relay_port))
    }

    /// Returns the data ports that the node binds on each listener's address, with the key that sets them.
    pub fn data_ports(&self) -> (&'static str, &PortRange) {
        self.cluster_ports.as_ref().map_or(("ftp.passive_ports", &self.passive_ports), |all| ("ftp.cluster_ports", all))
    }

    pub(super) fn check(&self, config: &Config, found: &mut ProblemCollector<'_>) {
        self.check_listeners(found);
        self.check_tls(found);
        self.check_ports(config, found);
        if !(1..=3_600).contains(&self.data_timeout_seconds) {
            let what = format!("{} is out of range", self.data_timeout_seconds);
            found.note("ftp.data_timeout_seconds", what, "give 1 to 3600; 30 is usual");
        }
    }

    fn check_listeners(&self, found: &mut ProblemCollector<'_>) {
        for (number, listen) in self.listen.iter().enumerate() {
            let Some(address) = listen.advertise else { continue };
            let key = format!("ftp.listen[{number}].advertise");
            if address.is_unspecified() || address.is_multicast() || address.is_broadcast() {
                found.note(&key, format!("clients cannot connect to {address}"), "give the address that they dial");
            } else if listen.address.is_ipv6() && listen.proxy_protocol == ProxyProtocol::Off {
                found.note(&key, "clients of an IPv6 listener use EPSV, which names no address", "remove it");
            }
        }
        if self.active && self.listen.iter().all(|listen| listen.proxy_protocol == ProxyProtocol::Required) {
            let what = "active mode is not served behind a proxy, and all listeners are";
            found.note("ftp.active", what, "remove it, or add a listener without proxy_protocol");
        }
    }

    fn check_tls(&self, found: &mut ProblemCollector<'_>) {
        let FtpTlsSection { certificate_file, key_file, .. } = &self.tls;
        let has_tls = self.tls_listener().is_some();
        for (key, file) in [("ftp.tls.certificate_file", certificate_file), ("ftp.tls.key_file", key_file)] {
            if has_tls && file.is_none() {
                found.note(key, "missing, but a listener offers TLS", "name a PEM file");
            }
        }
    }

    fn check_ports(&self, config: &Config, found: &mut ProblemCollector<'_>) {
        let (key, ports) = self.data_ports();
        if !ports.includes(&self.passive_ports) {
            let what = format!("{ports} does not include ftp.passive_ports, {}", self.passive_ports);
            found.note(key, what, "give one range that covers the ports of all nodes");
        }
        if ports.0.len() > MAX_DATA_PORTS {
            let remedy = format!("give at most {MAX_DATA_PORTS}; clients share ports, so 10 per node are usual");
            return found.note(key, format!("{ports} has {} ports", ports.0.len()), remedy);
        }
        for (other, address) in addresses::listeners(config) {
            let is_shared = self.listen.iter().any(|listen| addresses::overlap(listen.address.ip(), address.ip()));
            if is_shared && ports.0.contains(&address.port()) {
                found.note(key, format!("{ports} includes the port of {other}, {address}"), "move one of them");
            }
        }
    }

    /// Notes the values that are valid but probably unintended.
    pub(super) fn warn(&self, found: &mut ProblemCollector<'_>) {
        if self.listen.is_empty() {
            found.note("ftp.listen", "there is no listener, so FTP is off", "add one, or remove [ftp]");
        }
        for (number, listen) in self.listen.iter().enumerate() {
            if matches!(listen.tls, TlsMode::Off | TlsMode::Optional) && !listen.address.ip().is_loopback() {
                let what = "passwords and files may cross the network unencrypted";
                found.note(&format!("ftp.listen[{number}].tls"), what, "give \"required\" if the clients allow it");
            }
        }
    }
}
