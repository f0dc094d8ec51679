//! The state that russh's stream shares with the rest of the connection: the TCP socket, the login state and the
//! traffic counters.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_net::GatedSocket;
use flotilla_session::{Bandwidth, Connection, Direction, Gate, Session};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::SetOnce;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::greeting::Greeting;

/// The maximum number of packets that a client may send while the server sends nothing.
///
/// This bounds memory. russh retains some KiB for each packet during a key exchange, which the client can prolong.
///
/// The limit may be exceeded once per [`UNANSWERED_TIME`], because some clients spend days sending only keepalives that
/// need no answer.
const MAX_UNANSWERED: usize = 8_192;
const UNANSWERED_TIME: Duration = Duration::from_secs(3_600);
/// The extra time for a person to find and type a second credential.
const LATER_STEPS_TIME: Duration = Duration::from_secs(90);

pub(crate) struct StreamState {
    pub(crate) socket: Arc<GatedSocket>,
    login_deadline: Instant,
    /// Whether the client has given a first right credential.
    has_first_step: AtomicBool,
    greeting: Greeting,
    session: SetOnce<Arc<Session>>,
    is_disconnecting: AtomicBool,
    dead: CancellationToken,
    received: AtomicU64,
    sent: AtomicU64,
    /// The number of packets received since the server last sent anything. Channel data is not counted, because the
    /// SFTP engine has its own limits for that.
    unanswered: AtomicUsize,
    /// The number of channel data packets received.
    requests: AtomicU64,
    /// The last time that `unanswered` exceeded its limit and was reset.
    last_overflow: Mutex<Option<Instant>>,
}

impl StreamState {
    /// Wraps a socket, and lets `connection` reset it and probe its client.
    ///
    /// The reset works even while other tasks hold the socket. Probing works before the login completes, so that
    /// another login of the same user does not mistake a slow login for a dead session.
    pub(crate) fn new(tcp: TcpStream, connection: Arc<Connection>, login_deadline: Instant) -> Arc<Self> {
        let socket = GatedSocket::new(tcp, connection);
        socket.use_for_liveness();
        Arc::new(StreamState {
            socket,
            login_deadline,
            has_first_step: AtomicBool::new(false),
            greeting: Greeting::default(),
            session: SetOnce::new(),
            is_disconnecting: AtomicBool::new(false),
            dead: CancellationToken::new(),
            received: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            unanswered: AtomicUsize::new(0),
            requests: AtomicU64::new(0),
            last_overflow: Mutex::default(),
        })
    }

    pub(super) fn tcp(&self) -> &TcpStream {
        self.socket.tcp()
    }
    pub(crate) fn gate(&self) -> &Arc<Gate> {
        self.socket.connection().gate()
    }
    pub(crate) fn login_deadline(&self) -> Instant {
        self.login_deadline
            + if self.has_first_step.load(Ordering::Relaxed) { LATER_STEPS_TIME } else { Duration::ZERO }
    }

    /// Extends the login's deadline, once.
    pub(crate) fn note_first_step(&self) {
        self.has_first_step.store(true, Ordering::Relaxed);
    }

    /// Records the client's first bytes. Returns `true` once no more are needed.
    pub(super) fn record_greeting(&self, bytes: &[u8]) -> bool {
        let version = self.greeting.record(bytes);
        let is_over = version.is_some();
        version.into_iter().for_each(|version| self.socket.connection().set_client_version(version));
        is_over
    }

    pub(crate) fn greeting(&self) -> &Greeting {
        &self.greeting
    }

    /// Records an accepted login. This lifts the login's deadline and byte budget, and starts the bandwidth limits.
    pub(crate) fn log_in(&self, session: Arc<Session>) {
        let _ = self.session.set(session);
    }

    pub(crate) fn is_logged_in(&self) -> bool {
        self.session.get().is_some()
    }

    /// Returns once the login is accepted.
    pub(crate) async fn logged_in(&self) {
        self.session.wait().await;
    }

    pub(crate) fn session(&self) -> Option<&Arc<Session>> {
        self.session.get()
    }

    pub(super) fn bandwidth(&self, direction: Direction) -> Bandwidth {
        self.session.get().map(|session| session.bandwidth(direction)).unwrap_or_default()
    }

    pub(super) fn note_received(&self, bytes: usize) {
        self.received.fetch_add(bytes as u64, Ordering::Relaxed);
        self.socket.connection().note_received();
    }

    pub(super) fn note_sent(&self, bytes: usize) {
        self.sent.fetch_add(bytes as u64, Ordering::Relaxed);
        if let Some(session) = self.session() {
            session.note_sent(bytes);
        }
        self.unanswered.store(0, Ordering::Relaxed);
    }

    /// Counts an incoming packet. Returns `false` if too many have arrived without an answer.
    pub(super) fn note_packet(&self) -> bool {
        if self.unanswered.fetch_add(1, Ordering::Relaxed) < MAX_UNANSWERED {
            return true;
        }
        self.unanswered.store(0, Ordering::Relaxed);
        let before = self.last_overflow.lock().replace(Instant::now());
        before.is_none_or(|before| before.elapsed() >= UNANSWERED_TIME)
    }

    /// Records that the last packet was channel data.
    pub(crate) fn note_data(&self) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let less = |packets: usize| packets.checked_sub(1);
        let _ = self.unanswered.try_update(Ordering::Relaxed, Ordering::Relaxed, less);
    }

    /// Returns the number of channel data packets received, which show that the client is active.
    pub(crate) fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    /// Returns the bytes received and sent, including SSH's overhead.
    pub(crate) fn bytes_transferred(&self) -> (u64, u64) {
        (self.received.load(Ordering::Relaxed), self.sent.load(Ordering::Relaxed))
    }

    /// Records that we send a disconnect message, so that the client gets a moment to read it.
    pub(crate) fn note_disconnect(&self) {
        self.is_disconnecting.store(true, Ordering::Release);
    }

    pub(super) fn is_disconnecting(&self) -> bool {
        self.is_disconnecting.load(Ordering::Acquire)
    }

    /// Records that nothing more will be sent.
    pub(super) fn note_dead(&self) {
        self.dead.cancel();
    }

    /// Waits until the stream has been shut down or dropped.
    pub(crate) async fn dead(&self) {
        self.dead.cancelled().await;
    }
}
