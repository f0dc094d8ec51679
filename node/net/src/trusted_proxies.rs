//! Finds the address of a client behind a trusted proxy.
//!
//! The configuration says which header the proxies send, and that header is then required from them. It is never
//! detected, because a proxy passes the other kind of header through from its clients.

use std::net::{IpAddr, SocketAddr};

use flotilla_auth::Cidr;
use http::HeaderMap;
use http::uri::Scheme;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The proxies that may name a client's address. By default there are none.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies {
    pub addresses: Vec<Cidr>,
    pub header: AddressHeader,
}

/// The header in which a proxy names its client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AddressHeader {
    #[default]
    ProxyProtocol,
    XForwardedFor,
}

impl TrustedProxies {
    /// Returns the header that `peer` must send, or `None` if it is not a trusted proxy.
    pub fn header_from(&self, peer: IpAddr) -> Option<AddressHeader> {
        self.addresses.iter().any(|range| range.contains(peer)).then_some(self.header)
    }
}

/// Parses the client's address from `X-Forwarded-For`. The port is 0 unless the proxy sends one.
pub fn forwarded_address(headers: &HeaderMap) -> Option<SocketAddr> {
    let entry = last_entry(headers, "x-forwarded-for")?;
    entry.parse().or_else(|_| entry.parse().map(|ip| SocketAddr::new(ip, 0))).ok()
}

/// Parses the scheme that the client used from `X-Forwarded-Proto`.
pub fn forwarded_scheme(headers: &HeaderMap) -> Option<Scheme> {
    let entry = last_entry(headers, "x-forwarded-proto")?;
    [Scheme::HTTPS, Scheme::HTTP].into_iter().find(|scheme| entry.eq_ignore_ascii_case(scheme.as_str()))
}

/// Returns the entry that the proxy appended to a list. The client may have written all earlier ones.
fn last_entry<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get_all(name).iter().next_back()?.to_str().ok()?.rsplit(',').next().map(str::trim)
}
