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

use super::places::{Place, Places, UnderWay};
use super::tls::{self, Tls};
use crate::peer::CertificateName;

/// How long a listener waits for its clients.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    /// The timeout for the TLS handshake, and again for the first bytes.
    first_bytes: Duration,
    /// The timeout for a request's headers. It is also the idle timeout of an HTTP/1 connection.
    head: Duration,
}

impl Patience {
    /// The timeouts for remote users and programs.
    pub(super) const USUAL: Patience = Patience { first_bytes: Duration::from_secs(10), head: Duration::from_secs(30) };
    /// The timeouts for nearby load balancers and probes, which send a single request.
    pub(super) const SHORT: Patience = Patience { first_bytes: Duration::from_secs(2), head: Duration::from_secs(5) };
}

const HEADER_COUNT: usize = 100;
const HEADER_BYTES: usize = 32 * 1024;
/// HTTP/2 limits per connection: concurrent streams, keepalive pings, and resets before it is closed.
const STREAMS: u32 = 100;
const PING_EVERY: Duration = Duration::from_secs(30);
const PING_WITHIN: Duration = Duration::from_secs(20);
const RESETS: usize = 100;
/// The delay after a failed accept, such as when descriptors or memory run out.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(200);

/// A bound listener and its router.
pub(super) struct Site {
    pub listener: TcpListener,
    pub router: Router,
    pub tls: Option<Arc<Tls>>,
    pub patience: Patience,
}

impl Site {
    /// Accepts connections until `stop` is cancelled, then waits for running requests.
    pub(super) async fn serve(self, stop: CancellationToken) {
        let places = Arc::new(Places::default());
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => break,
                accepted = next(&self.listener, &places) => accepted,
            };
            let Some((tcp, peer, place)) = accepted else { continue };
            let (router, tls, patience) = (self.router.clone(), self.tls.clone(), self.patience);
            let stop = stop.clone();
            tokio::spawn(async move {
                let place = Arc::new(place);
                let ended = tokio::select! {
                    ended = converse(tcp, peer, router, tls, patience, &place, &stop) => ended,
                    () = place.gives_way() => Err("it had no request and gave way to another one".to_owned()),
                };
                if let Err(error) = ended {
                    tracing::debug!(sender = "http", remote_addr = %peer, error, "connection ended");
                }
            });
        }
        drop(self.listener);
        places.emptied().await;
    }
}

async fn next(listener: &TcpListener, places: &Arc<Places>) -> Option<(TcpStream, SocketAddr, Place)> {
    match listener.accept().await {
        Ok((tcp, peer)) => match places.take(peer.ip()).await {
            Some(place) => Some((tcp, peer, place)),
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

async fn converse(
    tcp: TcpStream,
    peer: SocketAddr,
    router: Router,
    tls: Option<Arc<Tls>>,
    patience: Patience,
    place: &Arc<Place>,
    stop: &CancellationToken,
) -> Result<(), String> {
    let _ = tcp.set_nodelay(true);
    match tls {
        None => speak(tcp, answering(router, peer, None, place), patience, stop).await,
        Some(tls) => {
            let shaken = tokio::time::timeout(patience.first_bytes, tls.acceptor().accept(tcp)).await;
            let stream = shaken.map_err(|_| "TLS handshake took too long")?.map_err(|e| format!("TLS: {e}"))?;
            let name = tls::name_of(stream.get_ref().1.peer_certificates());
            speak(stream, answering(router, peer, name, place), patience, stop).await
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
async fn speak(
    mut io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    answering: Answering,
    patience: Patience,
    stop: &CancellationToken,
) -> Result<(), String> {
    let mut first = [0; 3];
    tokio::select! {
        // No request has arrived, so closing loses nothing.
        () = stop.cancelled() => return Ok(()),
        read = tokio::time::timeout(patience.first_bytes, io.read_exact(&mut first)) => {
            read.map_err(|_| "no request in time")?.map_err(|e| e.to_string())?;
        }
    }
    let (reader, writer) = tokio::io::split(io);
    let io = TokioIo::new(tokio::io::join(Cursor::new(first).chain(reader), writer));
    let service = service_fn(move |request| answer(answering.clone(), request));
    let served = if &first == b"PRI" {
        let mut http = http2::Builder::new(TokioExecutor::new());
        http.timer(TokioTimer::new())
            .max_concurrent_streams(STREAMS)
            .max_header_list_size(HEADER_BYTES as u32)
            .max_pending_accept_reset_streams(RESETS)
            .keep_alive_interval(PING_EVERY)
            .keep_alive_timeout(PING_WITHIN);
        finish!(http.serve_connection(io, service), stop)
    } else {
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new())
            .header_read_timeout(patience.head)
            .max_headers(HEADER_COUNT)
            .max_buf_size(HEADER_BYTES);
        finish!(http.serve_connection(io, service), stop)
    };
    served.map_err(|error| error.to_string())
}

/// The router and the permit of one connection.
#[derive(Clone)]
struct Answering {
    router: Router,
    place: Arc<Place>,
}

fn answering(router: Router, peer: SocketAddr, name: Option<CertificateName>, place: &Arc<Place>) -> Answering {
    let router = router.layer(axum::Extension(ConnectInfo(peer)));
    let router = match name {
        Some(name) => router.layer(axum::Extension(name)),
        None => router,
    };
    Answering { router, place: Arc::clone(place) }
}

async fn answer(
    answering: Answering,
    request: http::Request<Incoming>,
) -> Result<http::Response<Answered>, Infallible> {
    // The connection was evicted and is about to close. Do not start the request.
    let Some(under_way) = answering.place.begin() else { return std::future::pending().await };
    let response = answering.router.oneshot(request).await?;
    Ok(response.map(|body| Answered { body, _under_way: under_way }))
}

/// A response body that keeps its request in flight until it is dropped, which matters for long streams.
struct Answered {
    body: Body,
    _under_way: UnderWay,
}

impl hyper::body::Body for Answered {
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
