//! IP address ranges, for login filters, for bans and for the peers that may use the PROXY protocol.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A range of IP addresses, given as an address and a prefix length.
///
/// An IPv4-mapped address (`::ffff:192.0.2.1`) counts as IPv4, because the server identifies such a client by its IPv4
/// address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Cidr {
    address: IpAddr,
    prefix: u8,
}

/// An error from parsing a [`Cidr`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid address range {0:?}: expected ADDRESS or ADDRESS/BITS")]
pub struct InvalidCidr(String);

impl Cidr {
    pub fn is_ipv4(&self) -> bool {
        self.address.is_ipv4()
    }

    pub fn address(&self) -> IpAddr {
        self.address
    }

    pub fn prefix(&self) -> u8 {
        self.prefix
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        Cidr::around(address, self.prefix) == self.network()
    }

    /// Returns the same range, written with its first address.
    pub fn network(self) -> Cidr {
        let prefix = u32::from(self.prefix);
        let address = match self.address {
            IpAddr::V4(four) => Ipv4Addr::from_bits(four.to_bits() & !u32::MAX.unbounded_shr(prefix)).into(),
            IpAddr::V6(six) => Ipv6Addr::from_bits(six.to_bits() & !u128::MAX.unbounded_shr(prefix)).into(),
        };
        Cidr { address, ..self }
    }

    /// Returns the address under which a client's failures are counted. One client controls a whole IPv6 /64. A NAT64
    /// gateway's clients share a prefix (RFC 6052), so each counts as its IPv4 address.
    pub fn source_of(address: IpAddr) -> IpAddr {
        match address {
            IpAddr::V6(six) if six.segments()[..6] == [0x64, 0xff9b, 0, 0, 0, 0] => {
                std::net::Ipv4Addr::from_bits(six.to_bits() as u32).into()
            }
            _ => Cidr::of_client(address).address(),
        }
    }

    /// Returns the range that counts as one client: an IPv4 address, or the /64 of an IPv6 address.
    pub fn of_client(address: IpAddr) -> Cidr {
        Cidr::around(address, if address.to_canonical().is_ipv4() { 32 } else { 64 })
    }

    /// Returns every network that contains `address`, the narrowest first.
    pub(crate) fn all_around(address: IpAddr) -> impl Iterator<Item = Cidr> {
        let longest = if address.to_canonical().is_ipv4() { 32 } else { 128 };
        (0..=longest).rev().map(move |prefix| Cidr::around(address, prefix))
    }

    fn around(address: IpAddr, prefix: u8) -> Cidr {
        Cidr { address: address.to_canonical(), prefix }.network()
    }
}

impl FromStr for Cidr {
    type Err = InvalidCidr;

    fn from_str(text: &str) -> Result<Self, InvalidCidr> {
        let bad = || InvalidCidr(text.to_owned());
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) => (address, Some(prefix.parse::<u8>().map_err(|_| bad())?)),
            None => (text, None),
        };
        let address = address.parse::<IpAddr>().map_err(|_| bad())?;
        let longest = if address.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.unwrap_or(longest);
        if prefix > longest {
            return Err(bad());
        }
        let mapped = match address {
            IpAddr::V6(address) => address.to_ipv4_mapped().zip(prefix.checked_sub(96)),
            IpAddr::V4(_) => None,
        };
        let (address, prefix) = mapped.map_or((address, prefix), |(address, prefix)| (address.into(), prefix));
        Ok(Cidr { address, prefix })
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.address, self.prefix) {
            (IpAddr::V4(address), 32) => write!(text, "{address}"),
            (IpAddr::V6(address), 128) => write!(text, "{address}"),
            (address, prefix) => write!(text, "{address}/{prefix}"),
        }
    }
}
