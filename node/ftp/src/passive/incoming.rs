//! A data connection that no session has taken yet.

use std::io;
use std::net::IpAddr;

use flotilla_net::proxy::{self, ProxyHeader};
use socket2::SockRef;
use tokio::net::TcpStream;

/// The number of bytes that are searched for an unexpected PROXY header.
const PEEK_BYTES: usize = 1024;

/// Where a connection comes from. A data connection must have the same origin as its control connection, unless its
/// user may use other addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Client {
    pub(crate) address: IpAddr,
    /// Whether the connection began with a PROXY header.
    pub(crate) proxied: bool,
}

/// A connection that is reset when dropped. A normal close would look like the end of a file.
pub(crate) struct Incoming {
    pub(crate) tcp: TcpStream,
    /// The bytes that were read after the PROXY header.
    pub(crate) first: Vec<u8>,
}

impl Incoming {
    pub(crate) fn new(tcp: TcpStream) -> io::Result<Self> {
        tcp.set_zero_linger()?;
        Ok(Incoming { tcp, first: Vec::new() })
    }

    /// Returns the connection and its first bytes. Dropping it now closes it normally.
    pub(crate) fn take(self) -> io::Result<(TcpStream, Vec<u8>)> {
        SockRef::from(&self.tcp).set_linger(None)?;
        Ok((self.tcp, self.first))
    }

    /// Returns whether the bytes that have arrived begin with a PROXY header for `port`. A balancer that sends headers
    /// only to the data ports would otherwise add one to each plain upload.
    pub(super) fn has_stray_header(&self, port: u16) -> io::Result<bool> {
        let mut bytes = [0; PEEK_BYTES];
        let length = match rustix::net::recv(&self.tcp, &mut bytes[..], rustix::net::RecvFlags::PEEK) {
            Err(rustix::io::Errno::AGAIN) => 0,
            peeked => peeked?.0,
        };
        let header = proxy::parse(&bytes[..length]);
        Ok(matches!(header, Ok(Some((ProxyHeader::Proxied { destination, .. }, _))) if destination.port() == port))
    }
}

#[cfg(test)]
impl Incoming {
    /// Returns a loopback connection and its other end.
    pub(crate) fn pair() -> (Incoming, TcpStream) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let far = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let [near, far] = [listener.accept().unwrap().0, far].map(|tcp| {
            tcp.set_nonblocking(true).unwrap();
            TcpStream::from_std(tcp).unwrap()
        });
        (Incoming::new(near).unwrap(), far)
    }
}
