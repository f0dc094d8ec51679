//! The identity of a connection's peer.

use std::net::IpAddr;

/// The uid of a client of the local socket. It is the node's own uid, or root.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalUser(pub u32);

/// The admin or token name from a verified client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateName(pub String);

/// Maps an IPv6 address to its /64, because one client usually controls all of it. IPv4 addresses are unchanged.
pub(crate) fn network(ip: IpAddr) -> IpAddr {
    flotilla_model::Cidr::source_of(ip)
}
