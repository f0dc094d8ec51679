//! The tonic connector for peers: TCP, TLS with the peer's name, then the hello.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::NodeId;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};

use super::hello::{self, Hello, HelloContext, MAX_HELLO_BYTES};
use super::tls::{PeerIdentity, Tls};

/// The HTTP/2 window. It is large so that a snapshot chunk or a large append does not wait for flow control.
const STREAM_WINDOW: u32 = 4 << 20;
const CONNECTION_WINDOW: u32 = 8 << 20;
const KEEPALIVE: Duration = Duration::from_secs(5);

/// Returns a channel that connects on first use, and reconnects after a failure.
pub fn channel(tls: &Tls, us: &Arc<HelloContext>, node: NodeId, address: &str, within: Duration) -> Channel {
    let (tls, us, address) = (tls.clone(), Arc::clone(us), address.to_owned());
    // The authority is not used to connect: the connector is bound to its address.
    Endpoint::from_static("http://peer.flotilla.invalid")
        .connect_timeout(within)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .keep_alive_while_idle(true)
        .tcp_nodelay(true)
        .connect_with_connector_lazy(tower::service_fn(move |_| {
            let (tls, us, address) = (tls.clone(), Arc::clone(&us), address.clone());
            async move { connect(&tls, &us, node, &address, within).await.map(TokioIo::new) }
        }))
}

/// Checks that `node` listens at `address` and accepts connections from this node. The outer error means that the TCP
/// connection failed. The inner error means that TLS or the peer handshake failed.
pub async fn reach(
    tls: &Tls,
    us: &HelloContext,
    node: NodeId,
    address: &str,
    within: Duration,
) -> io::Result<io::Result<()>> {
    let tcp = dial(address, within).await?;
    Ok(handshake(tls, us, tcp, node, address, within).await.map(|_| ()))
}

/// Reads the hello of the process at `address`, and closes the connection. It sends no hello, so that process does not
/// dial back in turn.
pub async fn read_hello(tls: &Tls, node: NodeId, address: &str, within: Duration) -> io::Result<Hello> {
    let reading = async {
        let tcp = TcpStream::connect(address).await?;
        let (mut stream, _) = authenticate(tls, tcp, node, address).await?;
        hello::receive(&mut stream, MAX_HELLO_BYTES).await
    };
    timeout(within, reading).await?
}

async fn connect(
    tls: &Tls,
    us: &HelloContext,
    node: NodeId,
    address: &str,
    within: Duration,
) -> io::Result<TlsStream<TcpStream>> {
    let tcp = dial(address, within).await.inspect_err(|_| us.clock_conflicts.forget(node))?;
    let stream = handshake(tls, us, tcp, node, address, within).await;
    stream.inspect(|_| us.clock_conflicts.forget(node)).inspect_err(|error| us.clock_conflicts.record(node, error))
}

async fn dial(address: &str, within: Duration) -> io::Result<TcpStream> {
    timeout(within, TcpStream::connect(address)).await?
}

/// Performs the TLS handshake, checks the peer's node id and exchanges hellos.
async fn handshake(
    tls: &Tls,
    us: &HelloContext,
    tcp: TcpStream,
    node: NodeId,
    address: &str,
    within: Duration,
) -> io::Result<TlsStream<TcpStream>> {
    let commit = us.rosters.only_voter_commit();
    let (mut stream, found) = timeout(within, authenticate(tls, tcp, node, address)).await??;
    timeout(within, us.exchange(&mut stream, &found, commit, std::future::ready(None))).await??;
    Ok(stream)
}

async fn authenticate(
    tls: &Tls,
    tcp: TcpStream,
    node: NodeId,
    address: &str,
) -> io::Result<(TlsStream<TcpStream>, PeerIdentity)> {
    tcp.set_nodelay(true)?;
    let stream = tls.connector.connect(Tls::server_name(node), tcp).await?;
    let found = tls.peer(stream.get_ref().1.peer_certificates()).map_err(io::Error::other)?;
    if found.node != node {
        return Err(io::Error::other(format!("{address} is node {}, not node {node}", found.node)));
    }
    Ok((stream, found))
}
