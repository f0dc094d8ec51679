//! Serves one socket. It joins a session's gate with a request, and leaves when the client has the whole response
//! (protocol rule 24.4).

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use flotilla_net::listener::ProxyProtocol;
use flotilla_net::startups::StartupPermit;
use flotilla_net::stream::{CHUNK, Route, Stream};
use flotilla_net::trusted_proxies::AddressHeader;
use flotilla_net::{GatedSocket, OpenConnection};
use flotilla_session::{EndReason, Protocol, RefusalCause};
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::Instrument;

use crate::failure::Failure;
use crate::routes;
use crate::server::Portal;
use crate::sessions::Turn;

const MAX_HEAD_BYTES: usize = 32 << 10;
/// The time allowed for the head of the next request.
const HEAD_TIME: Duration = Duration::from_secs(30);
/// The same without a login. Such a socket counts among the unfinished logins of all protocols.
const STRANGER_TIME: Duration = Duration::from_secs(10);
/// The time for which input is discarded after the last response. A close would reset the socket before the client
/// has read that response.
const LINGER_TIME: Duration = Duration::from_secs(5);
/// The time that a new connection gets for its request when a drain has begun.
const DRAIN_DELAY: Duration = Duration::from_secs(1);
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
const DELIVERY_PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(100));

pub(crate) struct Client {
    pub portal: Arc<Portal>,
    pub open: OpenConnection,
    /// The header in which the peer names its clients, if it is in `portal.trusted_proxies`.
    pub proxy_header: Option<AddressHeader>,
    /// The socket under a gate of its own, which belongs to no session.
    pub socket: Arc<GatedSocket>,
    /// Cancelled when the socket is closed, or the node drains.
    pub closed: CancellationToken,
    route: Arc<Route>,
    /// Counts the socket as an unfinished login, until a request has shown a valid credential.
    permit: Mutex<Option<StartupPermit>>,
    phase: Mutex<Phase>,
    answered: Notify,
    _close: DropGuard,
}

enum Phase {
    /// The socket has waited for a request since that time.
    Waiting(Instant),
    Serving {
        turn: Option<Arc<Turn>>,
        is_answered: Arc<AtomicBool>,
    },
}

/// Notes the end of a response when it is dropped with the body.
struct Answer(Arc<Client>, Arc<AtomicBool>);

impl Drop for Answer {
    fn drop(&mut self) {
        self.0.turn().inspect(|turn| turn.end());
        self.1.store(true, Ordering::Release);
        self.0.answered.notify_one();
    }
}

pub(crate) async fn serve(
    portal: Arc<Portal>,
    proxy: ProxyProtocol,
    proxy_header: Option<AddressHeader>,
    mut tcp: TcpStream,
    mut open: OpenConnection,
) {
    let admitted = open.admit_behind(&mut tcp, proxy, proxy_header);
    let Some(Ok(arrival)) = portal.shutdown.stop.run_until_cancelled(admitted).await else { return };
    let (span, socket) = (arrival.span(), GatedSocket::new(tcp, arrival.connection));
    let (route, closed) = (Route::new(&socket, None), portal.shutdown.drain.child_token());
    let client = Arc::new(Client {
        open,
        proxy_header,
        socket,
        permit: Mutex::new(Some(arrival.permit)),
        phase: Mutex::new(Phase::Waiting(Instant::now())),
        answered: Notify::new(),
        _close: closed.clone().drop_guard(),
        closed,
        route,
        portal,
    });
    let served = async {
        let _ = client.serve_requests(client.route.stream(&arrival.first)).await;
        client.leave().await;
        let _ = timeout(LINGER_TIME, client.discard_input()).await;
    };
    let must_end = async {
        tokio::select! {
            () = client.watch(arrival.login_deadline) => {}
            () = client.crowded_out() => {}
            () = client.portal.shutdown.stop.cancelled() => {}
        }
        // A socket between requests is closed in order.
        if matches!(*client.phase.lock(), Phase::Serving { .. }) {
            client.reset();
        }
    };
    let first = async {
        tokio::select! {
            () = served => {}
            () = must_end => {}
        }
    };
    first.instrument(span).await;
    *client.phase.lock() = Phase::Waiting(Instant::now());
}

impl Client {
    /// Puts the socket under the session's gate and bandwidth, for the rest of the request.
    pub fn join(&self, new: &Arc<Turn>) {
        self.note_login();
        if let Phase::Serving { turn, .. } = &mut *self.phase.lock() {
            new.bind(&self.socket, &self.route);
            *turn = Some(Arc::clone(new));
        }
    }

    pub fn note_login(&self) {
        self.permit.lock().take();
    }

    /// Ends the connection such that the client cannot take a part of a response for the whole.
    pub fn reset(&self) {
        self.socket.connection().gate().cut(EndReason::Other("connection closed".into()));
    }

    fn turn(&self) -> Option<Arc<Turn>> {
        if let Phase::Serving { turn, .. } = &*self.phase.lock() { turn.clone() } else { None }
    }

    async fn serve_requests(self: &Arc<Self>, mut stream: Stream) -> io::Result<()> {
        if let Some(tls) = &self.portal.tls {
            let accepted = tls.accept_with(stream, |tls| tls.set_buffer_limit(Some(CHUNK))).await;
            stream = Box::new(accepted.inspect_err(|error| self.record_handshake(error))?);
        }
        let service = hyper::service::service_fn(|request| Arc::clone(self).answer(request));
        let mut http = hyper::server::conn::http1::Builder::new();
        // hyper's timeout would also run while the end of a slow download is in its buffer.
        http.header_read_timeout(None).max_header_size(MAX_HEAD_BYTES);
        let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
        // This runs in hyper's task, so hyper has tried to send all that it holds.
        let mut leaving = pin!(async {
            loop {
                self.answered.notified().await;
                self.leave().await;
            }
        });
        let mut drained = pin!(futures::FutureExt::fuse(async {
            self.portal.shutdown.drain.cancelled().await;
            sleep(DRAIN_DELAY).await;
        }));
        loop {
            tokio::select! {
                biased;
                served = &mut connection => return served.map_err(io::Error::other),
                () = &mut leaving => {}
                () = &mut drained => connection.as_mut().graceful_shutdown(),
            }
        }
    }

    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response, Infallible> {
        self.leave().await;
        let answer = Answer(Arc::clone(&self), Arc::default());
        *self.phase.lock() = Phase::Serving { turn: None, is_answered: Arc::clone(&answer.1) };
        // A handler must reach its end even if the client leaves, or an upload would stay open.
        let handler = self.portal.shutdown.tasks.spawn(routes::serve(Arc::clone(&self), request).in_current_span());
        let response = handler.await.unwrap_or_else(|_| {
            metrics::counter!("flotilla_panics_total", "in" => "portal_request").increment(1);
            self.turn().inspect(|turn| turn.session().finish("a request has failed"));
            Failure::new(StatusCode::INTERNAL_SERVER_ERROR, "the request has failed").into_json()
        });
        let reset = move |error| {
            answer.0.reset();
            let _holds = &answer;
            error
        };
        Ok(flotilla_html::with_security_headers(response).map(|body| Body::new(body.map_err(reset))))
    }

    /// Waits until a finished response has left the send queue, and then leaves its session.
    async fn leave(&self) {
        let mut pause = DELIVERY_PAUSES.0;
        while !self.try_to_leave() {
            sleep(pause).await;
            pause = (pause * 2).min(DELIVERY_PAUSES.1);
        }
    }

    fn try_to_leave(&self) -> bool {
        let mut phase = self.phase.lock();
        let Phase::Serving { turn, is_answered } = &*phase else { return true };
        if is_answered.load(Ordering::Acquire) {
            let Some(is_delivered) = self.route.delivery() else { return false };
            turn.iter().filter(|_| is_delivered).for_each(|turn| turn.note_delivery());
            self.route.switch(&self.socket, None);
            *phase = Phase::Waiting(Instant::now());
        }
        true
    }

    /// Returns when the client has been slow for too long.
    async fn watch(&self, login_deadline: Instant) {
        let (mut moved, mut active) = (0, Instant::now());
        loop {
            sleep(WATCH_INTERVAL).await;
            if self.route.moved() != moved || self.turn().is_some_and(|turn| turn.session().connection().jobs() > 0) {
                (moved, active) = (self.route.moved(), Instant::now());
            }
            let (idle, is_stranger) = (self.portal.admission.idle(), self.permit.lock().is_some());
            let is_over = match *self.phase.lock() {
                Phase::Waiting(since) if is_stranger => {
                    since.elapsed() >= STRANGER_TIME || Instant::now() >= login_deadline
                }
                Phase::Waiting(since) => since.elapsed() >= HEAD_TIME,
                Phase::Serving { .. } if is_stranger => Instant::now() >= login_deadline + HEAD_TIME,
                Phase::Serving { .. } => !idle.is_zero() && active.elapsed() >= idle,
            };
            if is_over {
                return;
            }
        }
    }

    /// Returns when a node with many unfinished logins needs this socket's place. Browsers open spare connections, so
    /// that is no offence.
    async fn crowded_out(&self) {
        self.open.crowded_out().await;
        if self.permit.lock().is_none() {
            std::future::pending().await
        }
    }

    async fn discard_input(&self) -> io::Result<()> {
        let (tcp, mut buffer) = (self.socket.tcp(), vec![0; 16 << 10]);
        loop {
            std::future::poll_fn(|cx| tcp.poll_read_ready(cx)).await?;
            match tcp.try_read(&mut buffer) {
                Ok(0) => return Ok(()),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                _ => {}
            }
        }
    }

    /// Records a failed handshake. Other errors come from clients that just leave, such as port checks.
    fn record_handshake(&self, error: &io::Error) {
        let why = RefusalCause::Tls.because(format!("the TLS handshake failed: {error}"));
        let (remote, why) =
            (self.socket.connection().remote(), (error.kind() == io::ErrorKind::InvalidData).then_some(why));
        self.portal.admission.record_closed(Protocol::Http, remote, Protocol::Http.unnamed_client(), error, why);
    }
}
