//! What a connection tells of its other end.

use std::net::IpAddr;

/// The user of the process behind a connection of the local socket: the node's own, or root.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalUser(pub u32);

/// The name of the admin or token that a client's certificate speaks for. Only from a certificate that was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateName(pub String);

/// Who has one IPv6 address has a /64 of them.
pub(crate) fn network(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => IpAddr::V6((u128::from(ip) >> 64 << 64).into()),
        v4 => v4,
    }
}
