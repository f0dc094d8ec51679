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
use axum::response::IntoResponse;
use flotilla_net::proxy::{self, ProxyHeader};
use http::uri::Scheme;
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use super::ProxyCheck;
use super::client::Client;
use super::limiter::{ConnectionLimiter, ConnectionPermit, InFlightGuard};
use super::tls::{self, Tls};
use crate::rest::ErrorResponse;
use flotilla_net::trusted_proxies::{AddressHeader, TrustedProxies};

/// How long a listener waits for its clients.
#[derive(Clone, Copy)]
pub(super) struct Timeouts {
    /// The time allowed for each of the PROXY header, the TLS handshake and the first bytes of HTTP.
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

/// The maximum number of headers in one request.
const HEADER_COUNT: usize = 100;
/// The maximum size of one request's headers.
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
    pub proxies: TrustedProxies,
    /// Finds the peers that may send a PROXY header, which is then ignored.
    pub may_send_header: Option<ProxyCheck>,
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
            let (header, permit, stop) = (self.proxies.header_from(peer.ip()), Arc::new(permit), stop.clone());
            let skips_header = self.may_send_header.as_ref().is_some_and(|check| check(peer.ip()));
            let is_http_proxy = header == Some(AddressHeader::XForwardedFor);
            let http_proxies = is_http_proxy.then(|| Arc::new(self.proxies.clone()));
            let client = Client { address: peer, scheme: Scheme::HTTP, certificate: None, http_proxies };
            let conn_service = ConnectionService { router, client, permit: Arc::clone(&permit) };
            tokio::spawn(async move {
                let ended = tokio::select! {
                    ended = handle_connection(tcp, conn_service, header, skips_header, tls, timeouts, &stop) => ended,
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
    mut tcp: TcpStream,
    mut conn_service: ConnectionService,
    header: Option<AddressHeader>,
    skips_header: bool,
    tls: Option<Arc<Tls>>,
    timeouts: Timeouts,
    stop: &CancellationToken,
) -> Result<(), String> {
    let _ = tcp.set_nodelay(true);
    let mut read_ahead = Vec::new();
    if header == Some(AddressHeader::ProxyProtocol) {
        let read = tokio::time::timeout(timeouts.first_bytes, read_proxy_header(&mut tcp, &mut conn_service)).await;
        read_ahead = read.map_err(|_| "no PROXY header in time")??;
    } else if skips_header {
        let read = tokio::time::timeout(timeouts.first_bytes, proxy::skip(&mut tcp)).await;
        read_ahead = read.map_err(|_| "no request in time")?.map_err(|error| error.to_string())?;
    }
    let (reader, writer) = tcp.into_split();
    let io = tokio::io::join(Cursor::new(read_ahead).chain(reader), writer);
    let Some(tls) = tls else { return serve_http(io, conn_service, timeouts, stop).await };
    let shaken = tokio::time::timeout(timeouts.first_bytes, tls.acceptor().accept(io)).await;
    let stream = shaken.map_err(|_| "TLS handshake took too long")?.map_err(|e| format!("TLS: {e}"))?;
    conn_service.client.scheme = Scheme::HTTPS;
    conn_service.client.certificate = tls::name_of(stream.get_ref().1.peer_certificates());
    serve_http(stream, conn_service, timeouts, stop).await
}

/// Reads a PROXY header, and attributes the connection to the client that it names. Returns the bytes read after it.
async fn read_proxy_header(tcp: &mut TcpStream, conn_service: &mut ConnectionService) -> Result<Vec<u8>, String> {
    let (header, read_ahead) = proxy::read(tcp).await.map_err(|error| format!("admin.trusted_proxies: {error}"))?;
    if let ProxyHeader::Proxied { source, .. } = header {
        if !conn_service.permit.reassign(source.ip()) {
            return Err(format!("too many requests from {source} are under way"));
        }
        conn_service.client.address = source;
    }
    Ok(read_ahead)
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

/// The state shared by one connection's requests: the router, the client, and the connection limiter's permit.
#[derive(Clone)]
struct ConnectionService {
    router: Router,
    client: Client,
    permit: Arc<ConnectionPermit>,
}

async fn answer(
    conn_service: ConnectionService,
    mut request: http::Request<Incoming>,
) -> Result<http::Response<GuardedBody>, Infallible> {
    // The connection was evicted and is about to close. Do not start the request.
    let Some(in_flight) = conn_service.permit.begin() else { return std::future::pending().await };
    let response = match conn_service.client.annotate(&mut request) {
        Ok(()) => conn_service.router.oneshot(request).await?,
        Err(error) => ErrorResponse(error).into_response(),
    };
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
