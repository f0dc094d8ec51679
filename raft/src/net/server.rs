//! Accepts peer connections. Those that pass TLS, the certificate check and the hello are served by tonic.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use flotilla_model::NodeId;
use futures::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::server::Connected;

use super::codec::MESSAGE_MAX;
use super::hello::{Admitted, HelloContext};
use super::join::{self, JoinHandlerSlot};
use super::peers::Peers;
use super::service::PeerService;
use super::tls::{PeerIdentity, Tls};
use super::wire::peer_server::PeerServer as WireServer;
use crate::folder::StoreStart;
use crate::roster::RosterStore;

/// The maximum number of concurrent handshakes. A further one evicts the oldest. A real peer needs only milliseconds,
/// so silent connections cannot lock it out.
const MAX_HANDSHAKES: usize = 64;
/// The maximum number of concurrent join requests.
const MAX_JOINS: usize = 4;
const HELLO_TIMEOUT: Duration = Duration::from_secs(3);

pub struct PeerServer {
    pub tls: Tls,
    pub us: Arc<HelloContext>,
    pub peers: Arc<Peers>,
    pub service: PeerService,
    pub join_handler: JoinHandlerSlot,
    pub stop: CancellationToken,
}

/// The authenticated peer of a connection. Every request carries it in its extensions.
#[derive(Clone, Debug)]
pub struct PeerNode {
    pub identity: PeerIdentity,
    /// The member that signed this peer's proof of membership. `None` if the peer was already a known member.
    pub vouched_by: Option<NodeId>,
}

impl PeerNode {
    fn still_admitted(&self, rosters: &RosterStore) -> Result<(), String> {
        let PeerIdentity { node, public_key } = &self.identity;
        let admitted = rosters.still_admits(*node, public_key, self.vouched_by);
        admitted.then_some(()).ok_or_else(|| format!("node {node} is no longer a member"))
    }
}

/// An authenticated incoming connection. Its reads and writes fail once the peer is removed from the cluster, or once
/// either side turns out to be a copy.
pub struct PeerStream {
    stream: TlsStream<TcpStream>,
    peer: PeerNode,
    start: StoreStart,
    us: Arc<HelloContext>,
    /// Completes when the peer is removed from the cluster. This wakes a pending read even on an idle connection.
    ended: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl PeerStream {
    fn new(stream: TlsStream<TcpStream>, peer: PeerNode, start: StoreStart, us: Arc<HelloContext>) -> PeerStream {
        let ended = Box::pin(ended(peer.clone(), Arc::clone(&us.rosters)).fuse());
        PeerStream { stream, peer, start, us, ended }
    }

    fn admitted(&self) -> io::Result<()> {
        let denied = |why| io::Error::new(io::ErrorKind::PermissionDenied, why);
        self.peer.still_admitted(&self.us.rosters).map_err(denied)?;
        self.us.check_connection(self.peer.identity.node, &self.start).map_err(denied)
    }
}

/// Waits until the peer is no longer a member.
async fn ended(peer: PeerNode, rosters: Arc<RosterStore>) {
    let mut changes = rosters.changes();
    while peer.still_admitted(&rosters).is_ok() {
        if changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Returns an interceptor that refuses requests from nodes that are no longer members. Each request is checked, because
/// its sender may have been removed after the request was read from the connection.
fn members_only(rosters: Arc<RosterStore>) -> impl Interceptor + Clone {
    move |request: tonic::Request<()>| match request.extensions().get::<PeerNode>() {
        Some(peer) => peer.still_admitted(&rosters).map(|()| request).map_err(Status::permission_denied),
        None => Err(Status::unauthenticated("no peer certificate")),
    }
}

impl PeerServer {
    /// Serves peer connections until `self.stop` is cancelled, and then closes them.
    pub async fn run(self, listener: TcpListener) {
        let (passed, connections) = mpsc::channel(MAX_HANDSHAKES);
        let members_only = members_only(Arc::clone(&self.us.rosters));
        let (joins, stop) = (Semaphore::new(MAX_JOINS), self.stop.clone());
        let acceptor = Arc::new(PeerAcceptor {
            tls: self.tls,
            us: self.us,
            peers: self.peers,
            join_handler: self.join_handler,
            joins,
            stop,
        });
        let accept = accept_all(listener, acceptor, passed);
        let service =
            WireServer::new(self.service).max_decoding_message_size(MESSAGE_MAX).max_encoding_message_size(MESSAGE_MAX);
        let service = InterceptedService::new(service, members_only);
        let serve = tonic::transport::Server::builder()
            .initial_stream_window_size(4 << 20)
            .initial_connection_window_size(8 << 20)
            .http2_keepalive_interval(Some(Duration::from_secs(5)))
            .http2_keepalive_timeout(Some(Duration::from_secs(5)))
            .add_service(service)
            .serve_with_incoming(ReceiverStream::new(connections));
        tokio::select! {
            () = self.stop.cancelled() => {}
            () = accept => {}
            result = serve => if let Err(error) = result {
                tracing::error!(%error, "peer listener ended");
            },
        }
    }
}

/// Performs the handshake of incoming connections.
struct PeerAcceptor {
    tls: Tls,
    us: Arc<HelloContext>,
    peers: Arc<Peers>,
    join_handler: JoinHandlerSlot,
    joins: Semaphore,
    stop: CancellationToken,
}

async fn accept_all(listener: TcpListener, acceptor: Arc<PeerAcceptor>, passed: mpsc::Sender<io::Result<PeerStream>>) {
    let mut greeted: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let (tcp, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "accepting a peer failed");
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        greeted.retain(|task| !task.is_finished());
        if greeted.len() >= MAX_HANDSHAKES
            && let Some(oldest) = greeted.pop_front()
        {
            oldest.abort();
        }
        let task = tokio::spawn(Arc::clone(&acceptor).accept(tcp, from, passed.clone()));
        greeted.push_back(task.abort_handle());
    }
}

fn log_refusal(from: SocketAddr, error: &io::Error) {
    tracing::debug!(%from, %error, "peer connection not taken");
}

impl PeerAcceptor {
    async fn accept(self: Arc<Self>, tcp: TcpStream, from: SocketAddr, passed: mpsc::Sender<io::Result<PeerStream>>) {
        let stop = self.stop.clone();
        tokio::select! {
            () = stop.cancelled() => {}
            result = self.handshake(tcp, from) => match result {
                Ok(Some(stream)) => {
                    let _ = passed.send(Ok(stream)).await;
                }
                Ok(None) => {}
                Err(error) => log_refusal(from, &error),
            },
        }
    }

    /// Performs the TLS handshake and the peer handshake. Returns `None` for a client without a certificate. Such a
    /// client may only request to join the cluster, which a separate task handles.
    async fn handshake(self: Arc<Self>, tcp: TcpStream, from: SocketAddr) -> io::Result<Option<PeerStream>> {
        tcp.set_nodelay(true)?;
        let commit = self.us.rosters.only_voter_commit();
        let mut stream = timeout(HELLO_TIMEOUT, self.tls.acceptor.accept(tcp)).await??;
        let Some(certificates) = stream.get_ref().1.peer_certificates() else {
            // A join waits for a quorum, so it gets its own task, which later handshakes cannot evict.
            tokio::spawn(self.join(stream, from));
            return Ok(None);
        };
        let peer = self.tls.peer(Some(certificates)).map_err(io::Error::other)?;
        let exchange = self.us.exchange(&mut stream, &peer, commit, self.peers.occupant(peer.node));
        let Admitted { start, vouched_by } = timeout(HELLO_TIMEOUT, exchange).await??;
        let peer = PeerNode { identity: peer, vouched_by };
        Ok(Some(PeerStream::new(stream, peer, start, Arc::clone(&self.us))))
    }

    async fn join(self: Arc<Self>, mut stream: TlsStream<TcpStream>, from: SocketAddr) {
        let Ok(_join) = self.joins.try_acquire() else {
            return log_refusal(from, &io::Error::other("too many machines join at once"));
        };
        tokio::select! {
            () = self.stop.cancelled() => {}
            served = join::serve(&mut stream, &self.us.rosters.cluster_id, &self.join_handler) => if let Err(error) = served {
                log_refusal(from, &error);
            },
        }
    }
}

impl Connected for PeerStream {
    type ConnectInfo = PeerNode;

    fn connect_info(&self) -> PeerNode {
        self.peer.clone()
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.admitted()?;
        let _woken_at_the_end = self.ended.as_mut().poll(cx);
        self.admitted()?;
        Pin::new(&mut self.get_mut().stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.admitted()?;
        Pin::new(&mut self.get_mut().stream).poll_write(cx, buf)
    }
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
