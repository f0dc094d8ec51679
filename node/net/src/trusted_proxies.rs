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
        self.contains(peer).then_some(self.header)
    }

    /// Parses the client's address from `X-Forwarded-For`. The port is 0 unless the proxy sends one.
    ///
    /// Each proxy appends the address of its peer. So the client is the last entry that is not a trusted proxy, and it
    /// may have written all earlier ones. A request that a trusted proxy has made itself has no such entry.
    pub fn forwarded_address(&self, headers: &HeaderMap) -> Option<SocketAddr> {
        let mut proxy = None;
        for line in headers.get_all("x-forwarded-for").iter().rev() {
            for entry in line.as_bytes().rsplit(|byte| *byte == b',') {
                let address = parse_entry(entry)?;
                if !self.contains(address.ip()) {
                    return Some(address);
                }
                proxy = Some(address);
            }
        }
        proxy
    }

    fn contains(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|range| range.contains(address))
    }
}

fn parse_entry(entry: &[u8]) -> Option<SocketAddr> {
    let entry = str::from_utf8(entry).ok()?.trim();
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

#[cfg(test)]
mod tests {
    use super::*;

    fn client_in(lines: &[&str]) -> Option<String> {
        let addresses = vec!["10.0.0.0/24".parse().unwrap()];
        let proxies = TrustedProxies { addresses, header: AddressHeader::XForwardedFor };

        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append("x-forwarded-for", line.parse().unwrap());
        }
        proxies.forwarded_address(&headers).map(|address| address.ip().to_string())
    }

    #[test]
    fn the_client_is_the_last_entry_that_is_not_a_trusted_proxy() {
        assert_eq!(client_in(&["192.0.2.1, 192.0.2.2, 10.0.0.1"]).unwrap(), "192.0.2.2");
        assert_eq!(client_in(&["10.0.0.3, 192.0.2.2", "10.0.0.1:80", "::ffff:10.0.0.2"]).unwrap(), "192.0.2.2");
        assert_eq!(client_in(&["anything, 192.0.2.2, 10.0.0.1"]).unwrap(), "192.0.2.2");
        assert_eq!(client_in(&["10.0.0.2, 10.0.0.1"]).unwrap(), "10.0.0.2");
    }

    #[test]
    fn a_trusted_proxy_that_names_no_address_names_no_client() {
        assert_eq!(client_in(&["192.0.2.1, unknown, 10.0.0.1"]), None);
        assert_eq!(client_in(&["192.0.2.1,, 10.0.0.1"]), None);
    }
}
