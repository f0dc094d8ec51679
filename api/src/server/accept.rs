//! The accept loop of an HTTP listener. It limits connections, handshake time, headers and streams.

use std::convert::Infallible;
use std::io::Cursor;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use super::limiter::{ConnectionLimiter, ConnectionPermit, InFlightGuard};
use super::tls::{self, Tls};
use crate::peer::CertificateName;

/// How long a listener waits for its clients.
#[derive(Clone, Copy)]
pub(super) struct Timeouts {
    /// The time allowed for the TLS handshake. The client then has the same time again to send its first bytes.
    first_bytes: Duration,
    /// The timeout for a request's headers. It is also the idle timeout of an HTTP/1 connection.
    head: Duration,
}

impl Timeouts {
    /// The timeouts for ordinary API clients, which may be on a distant network.
    pub(super) const DEFAULT: Timeouts =
        Timeouts { first_bytes: Duration::from_secs(10), head: Duration::from_secs(30) };
    /// The timeouts for nearby load balancers and probes, which send a single request.
    pub(super) const SHORT: Timeouts = Timeouts { first_bytes: Duration::from_secs(2), head: Duration::from_secs(5) };
}

const HEADER_COUNT: usize = 100;
const HEADER_BYTES: usize = 32 * 1024;
/// The maximum number of concurrent HTTP/2 streams per connection.
const MAX_STREAMS: u32 = 100;
const PING_EVERY: Duration = Duration::from_secs(30);
const PING_WITHIN: Duration = Duration::from_secs(20);
const MAX_RESETS: usize = 100;
/// The delay after a failed accept, such as when descriptors or memory run out.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(200);

/// A bound listener and its router.
pub(super) struct HttpListener {
    pub listener: TcpListener,
    pub router: Router,
    pub tls: Option<Arc<Tls>>,
    pub timeouts: Timeouts,
}

impl HttpListener {
    /// Accepts connections until `stop` is cancelled, then waits for running requests.
    pub(super) async fn serve(self, stop: CancellationToken) {
        let limiter = Arc::new(ConnectionLimiter::default());
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => break,
                accepted = next(&self.listener, &limiter) => accepted,
            };
            let Some((tcp, peer, permit)) = accepted else { continue };
            let (router, tls, timeouts) = (self.router.clone(), self.tls.clone(), self.timeouts);
            let stop = stop.clone();
            tokio::spawn(async move {
                let permit = Arc::new(permit);
                let ended = tokio::select! {
                    ended = handle_connection(tcp, peer, router, tls, timeouts, &permit, &stop) => ended,
                    () = permit.evicted() => Err("it had no request and gave way to another one".to_owned()),
                };
                if let Err(error) = ended {
                    tracing::debug!(sender = "http", remote_addr = %peer, error, "connection ended");
                }
            });
        }
        drop(self.listener);
        limiter.wait_empty().await;
    }
}

async fn next(
    listener: &TcpListener,
    limiter: &Arc<ConnectionLimiter>,
) -> Option<(TcpStream, SocketAddr, ConnectionPermit)> {
    match listener.accept().await {
        Ok((tcp, peer)) => match limiter.take(peer.ip()).await {
            Some(permit) => Some((tcp, peer, permit)),
            None => {
                tracing::debug!(sender = "http", remote_addr = %peer, "too many requests from there are under way");
                None
            }
        },
        Err(error) => {
            tracing::warn!(sender = "http", %error, "connections cannot be accepted");
            tokio::time::sleep(EXHAUSTED_PAUSE).await;
            None
        }
    }
}

async fn handle_connection(
    tcp: TcpStream,
    peer: SocketAddr,
    router: Router,
    tls: Option<Arc<Tls>>,
    timeouts: Timeouts,
    permit: &Arc<ConnectionPermit>,
    stop: &CancellationToken,
) -> Result<(), String> {
    let _ = tcp.set_nodelay(true);
    match tls {
        None => serve_http(tcp, connection_service(router, peer, None, permit), timeouts, stop).await,
        Some(tls) => {
            let shaken = tokio::time::timeout(timeouts.first_bytes, tls.acceptor().accept(tcp)).await;
            let stream = shaken.map_err(|_| "TLS handshake took too long")?.map_err(|e| format!("TLS: {e}"))?;
            let name = tls::name_of(stream.get_ref().1.peer_certificates());
            serve_http(stream, connection_service(router, peer, name, permit), timeouts, stop).await
        }
    }
}

/// Drives a connection to completion, and shuts it down gracefully on `$stop`. This is a macro because HTTP/1 and
/// HTTP/2 connections share no trait for it.
macro_rules! finish {
    ($connection:expr, $stop:expr) => {{
        let mut connection = std::pin::pin!($connection);
        tokio::select! {
            ended = connection.as_mut() => ended,
            () = $stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    }};
}

/// Serves HTTP/1 or HTTP/2, depending on the first bytes. HTTP/2 starts with `PRI`, which is not an HTTP/1 method.
async fn serve_http(
    mut io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    conn_service: ConnectionService,
    timeouts: Timeouts,
    stop: &CancellationToken,
) -> Result<(), String> {
    let mut first = [0; 3];
    tokio::select! {
        // No request has arrived, so closing loses nothing.
        () = stop.cancelled() => return Ok(()),
        read = tokio::time::timeout(timeouts.first_bytes, io.read_exact(&mut first)) => {
            read.map_err(|_| "no request in time")?.map_err(|e| e.to_string())?;
        }
    }
    let (reader, writer) = tokio::io::split(io);
    let io = TokioIo::new(tokio::io::join(Cursor::new(first).chain(reader), writer));
    let service = service_fn(move |request| answer(conn_service.clone(), request));
    let served = if &first == b"PRI" {
        let mut http = http2::Builder::new(TokioExecutor::new());
        http.timer(TokioTimer::new())
            .max_concurrent_streams(MAX_STREAMS)
            .max_header_list_size(HEADER_BYTES as u32)
            .max_pending_accept_reset_streams(MAX_RESETS)
            .keep_alive_interval(PING_EVERY)
            .keep_alive_timeout(PING_WITHIN);
        finish!(http.serve_connection(io, service), stop)
    } else {
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new())
            .header_read_timeout(timeouts.head)
            .max_headers(HEADER_COUNT)
            .max_buf_size(HEADER_BYTES);
        finish!(http.serve_connection(io, service), stop)
    };
    served.map_err(|error| error.to_string())
}

/// The state shared by one connection's requests: the router, and the permit from the connection limiter.
#[derive(Clone)]
struct ConnectionService {
    router: Router,
    permit: Arc<ConnectionPermit>,
}

fn connection_service(
    router: Router,
    peer: SocketAddr,
    name: Option<CertificateName>,
    permit: &Arc<ConnectionPermit>,
) -> ConnectionService {
    let router = router.layer(axum::Extension(ConnectInfo(peer)));
    let router = match name {
        Some(name) => router.layer(axum::Extension(name)),
        None => router,
    };
    ConnectionService { router, permit: Arc::clone(permit) }
}

async fn answer(
    conn_service: ConnectionService,
    request: http::Request<Incoming>,
) -> Result<http::Response<GuardedBody>, Infallible> {
    // The connection was evicted and is about to close. Do not start the request.
    let Some(in_flight) = conn_service.permit.begin() else { return std::future::pending().await };
    let response = conn_service.router.oneshot(request).await?;
    Ok(response.map(|body| GuardedBody { body, _in_flight: in_flight }))
}

/// A response body that keeps its connection counted as busy until the body is dropped, so that a long stream is not
/// evicted as idle.
struct GuardedBody {
    body: Body,
    _in_flight: InFlightGuard,
}

impl hyper::body::Body for GuardedBody {
    type Data = axum::body::Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
