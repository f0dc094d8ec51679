//! Binds the listeners and sets the socket options of accepted connections.

use std::net::SocketAddr;
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, TcpKeepalive, Type};
use tokio::net::{TcpListener, TcpStream};

/// The number of connections that the kernel queues until we accept them.
pub(crate) const BACKLOG: i32 = 1024;
pub(crate) const KEEPALIVE_TIME: Duration = Duration::from_secs(15);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_RETRIES: u32 = 3;
/// The value of `TCP_USER_TIMEOUT`. It also disconnects a live client that reads nothing for this long.
const USER_TIMEOUT: Duration = Duration::from_secs(120);

/// One address to listen on.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a table such as { address = \"0.0.0.0:2022\" }")]
pub struct Listen {
    /// The IP address and the port.
    pub address: SocketAddr,
    /// With `required`, each connection must come from a trusted proxy, and begin with a PROXY header of version 1 or
    /// 2.
    #[serde(default)]
    pub proxy_protocol: ProxyProtocol,
}

/// Whether connections begin with a PROXY header. It cannot be optional, because waiting for it would delay the
/// server's identification string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ProxyProtocol {
    #[default]
    Off,
    Required,
}

/// Binds a non-blocking TCP listener to `address`.
pub fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        // Listen on IPv6 only, so that `0.0.0.0` and `[::]` can be configured together.
        socket.set_only_v6(true)?;
    }
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Sets the socket options of an accepted connection (protocol rule 2.5). A failure is only logged, because such a
/// connection is about to end.
pub fn set_socket_options(tcp: &TcpStream) {
    let keepalive =
        TcpKeepalive::new().with_time(KEEPALIVE_TIME).with_interval(KEEPALIVE_INTERVAL).with_retries(KEEPALIVE_RETRIES);
    let socket = socket2::SockRef::from(tcp);
    let set = tcp
        .set_nodelay(true)
        .and_then(|()| socket.set_tcp_keepalive(&keepalive))
        .and_then(|()| socket.set_tcp_user_timeout(Some(USER_TIMEOUT)));
    if let Err(error) = set {
        tracing::debug!(%error, "socket options were refused");
    }
}
