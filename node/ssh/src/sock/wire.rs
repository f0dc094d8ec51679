//! The state that the socket shares with the rest of the connection: descriptor, gate, login state and counters.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use flotilla_session::{Bandwidth, Connection, Gate, Session};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::SetOnce;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use super::greeting::Greeting;
use super::kernel::{self, Look};
use crate::pulse;

/// The bytes per KB in a user's bandwidth limit.
const KB: u64 = 1000;
/// The maximum number of packets that a client may send without getting a byte from us.
///
/// During a key exchange, which the client can prolong, russh retains some KiB for each packet. The limit may be
/// exceeded once per [`UNANSWERED_TIME`], because some clients send only keepalives that need no answer, for days.
const MOST_UNANSWERED: usize = 8_192;
const UNANSWERED_TIME: Duration = Duration::from_secs(3_600);

pub(crate) struct Wire {
    tcp: Arc<TcpStream>,
    connection: Arc<Connection>,
    login_deadline: Instant,
    greeting: Greeting,
    session: SetOnce<Arc<Session>>,
    says_goodbye: AtomicBool,
    dead: CancellationToken,
    received: AtomicU64,
    sent: AtomicU64,
    /// The number of packets received since we last sent anything. It excludes channel data, which the engines bound.
    unanswered: AtomicUsize,
    /// The number of channel data packets received.
    requests: AtomicU64,
    /// The last time that `unanswered` exceeded its limit and was reset.
    forgiven: Mutex<Option<Instant>>,
}

impl Wire {
    /// Wraps a socket, and installs the connection's abort and probe hooks.
    ///
    /// A cut resets the connection, even if the descriptor has other holders. The client can be probed from now on, so
    /// a competing login does not mistake a slow login for a dead session.
    pub(crate) fn new(tcp: TcpStream, connection: Arc<Connection>, login_deadline: Instant) -> Arc<Self> {
        let tcp = Arc::new(tcp);
        let weak = Arc::downgrade(&tcp);
        connection.gate().set_abort(Box::new(move || {
            if let Some(tcp) = weak.upgrade() {
                reset(&tcp);
            }
        }));
        let wire = Arc::new(Wire {
            tcp,
            connection,
            login_deadline,
            greeting: Greeting::default(),
            session: SetOnce::new(),
            says_goodbye: AtomicBool::new(false),
            dead: CancellationToken::new(),
            received: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            unanswered: AtomicUsize::new(0),
            requests: AtomicU64::new(0),
            forgiven: Mutex::default(),
        });
        let asked = Arc::downgrade(&wire);
        wire.connection.set_probe(Box::new(move || _ = tokio::spawn(pulse::ask(asked.clone()).in_current_span())));
        wire
    }

    pub(super) fn tcp(&self) -> &TcpStream {
        &self.tcp
    }
    pub(crate) fn gate(&self) -> &Arc<Gate> {
        self.connection.gate()
    }
    pub(crate) fn login_deadline(&self) -> Instant {
        self.login_deadline
    }

    /// Records the client's first bytes. Returns `true` once no more are needed.
    pub(super) fn hear(&self, bytes: &[u8]) -> bool {
        let version = self.greeting.hear(bytes);
        let is_over = version.is_some();
        version.into_iter().for_each(|version| self.connection.name_client(version));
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

    /// Returns the TCP state, or `None` if the connection has ended.
    pub(crate) fn look(&self) -> Option<Look> {
        kernel::look(&self.tcp)
    }

    /// Sends a TCP keepalive probe to the client's machine.
    pub(crate) fn ask(&self) {
        kernel::ask(&self.tcp);
    }

    pub(crate) fn ask_no_more(&self) {
        kernel::ask_no_more(&self.tcp);
    }

    /// Records that the client's machine has answered.
    pub(crate) fn note_answer(&self) {
        self.connection.note_answer();
    }

    pub(crate) fn session(&self) -> Option<&Arc<Session>> {
        self.session.get()
    }

    /// Returns the upload and download limits in bytes per second. 0 means no limit.
    pub(super) fn rates(&self) -> (u64, u64) {
        let Bandwidth { upload, download } =
            self.session.get().map_or(Bandwidth::default(), |session| session.bandwidth());
        (upload.saturating_mul(KB), download.saturating_mul(KB))
    }

    pub(super) fn note_received(&self, bytes: usize) {
        self.received.fetch_add(bytes as u64, Ordering::Relaxed);
        self.connection.note_received();
    }

    pub(super) fn note_sent(&self, bytes: usize) {
        self.sent.fetch_add(bytes as u64, Ordering::Relaxed);
        self.unanswered.store(0, Ordering::Relaxed);
    }

    /// Counts an incoming packet. Returns `false` if too many have arrived without an answer.
    pub(super) fn note_packet(&self) -> bool {
        if self.unanswered.fetch_add(1, Ordering::Relaxed) < MOST_UNANSWERED {
            return true;
        }
        self.unanswered.store(0, Ordering::Relaxed);
        let before = self.forgiven.lock().unwrap_or_else(PoisonError::into_inner).replace(Instant::now());
        before.is_none_or(|before| before.elapsed() >= UNANSWERED_TIME)
    }

    /// Records that the last packet was channel data.
    pub(crate) fn note_data(&self) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let less = |packets: usize| packets.checked_sub(1);
        let _ = self.unanswered.fetch_update(Ordering::Relaxed, Ordering::Relaxed, less);
    }

    /// Returns the number of channel data packets received, which show that the client is active.
    pub(crate) fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    /// Returns the bytes received and sent, including SSH's overhead.
    pub(crate) fn moved(&self) -> (u64, u64) {
        (self.received.load(Ordering::Relaxed), self.sent.load(Ordering::Relaxed))
    }

    /// Records that we send a disconnect message, so that the client gets a moment to read it.
    pub(crate) fn say_goodbye(&self) {
        self.says_goodbye.store(true, Ordering::Release);
    }

    pub(super) fn says_goodbye(&self) -> bool {
        self.says_goodbye.load(Ordering::Acquire)
    }

    /// Records that nothing more will be sent.
    pub(super) fn note_dead(&self) {
        self.dead.cancel();
    }

    /// Returns when the stream is dead: shut down or dropped.
    pub(crate) async fn dead(&self) {
        self.dead.cancelled().await;
    }

    /// Waits until the client has closed its side. Callbacks use this while the socket is not being read, so that a
    /// client that has left does not take a slot.
    pub(crate) async fn client_left(&self) {
        // Readiness for priority data covers a closed reading side too, without being satisfied by ordinary data.
        loop {
            match self.tcp.ready(Interest::PRIORITY).await {
                Ok(ready) if !ready.is_read_closed() => tokio::time::sleep(std::time::Duration::from_millis(100)).await,
                _ => return,
            }
        }
    }
}

impl Drop for Wire {
    /// Waits for a cut in progress, which must reset the connection before the descriptor is closed.
    fn drop(&mut self) {
        self.gate().settle();
    }
}

/// Discards the kernel's buffered data and sends RST, both now and when the socket is dropped.
fn reset(tcp: &TcpStream) {
    let lingering = tcp.set_zero_linger();
    let reset = rustix::net::connect_unspec(tcp);
    if let Err(error) = reset {
        tracing::warn!(%error, lingering = lingering.is_err(), "connection could not be reset");
    }
}
