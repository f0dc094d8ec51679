//! What the socket shares with the connection's other parts: the descriptor, the gate, and what has become of it.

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

/// KB/s count 1000 bytes.
const KB: u64 = 1000;
/// Packets in `UNANSWERED_TIME` that russh may keep to itself without a byte from us. While keys are exchanged it keeps some KiB for each, and
/// the client may take its time for that. Some clients say nothing but "I am here" for days, to which there is no answer.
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
    /// Packets since we last sent something, but for channels' data: engines bound that.
    unanswered: AtomicUsize,
    /// Packets of data for channels.
    requests: AtomicU64,
    /// When `unanswered` last began anew because there were too many.
    forgiven: Mutex<Option<Instant>>,
}

impl Wire {
    /// Arms the gate: a cut resets the connection, whoever else holds the descriptor. From now on the client can be asked
    /// for, also while its login takes long: a rival's login must not take it for a ghost.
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

    /// The client's first bytes. Whether no more of them are wanted.
    pub(super) fn hear(&self, bytes: &[u8]) -> bool {
        let version = self.greeting.hear(bytes);
        let is_over = version.is_some();
        version.into_iter().for_each(|version| self.connection.name_client(version));
        is_over
    }

    pub(crate) fn greeting(&self) -> &Greeting {
        &self.greeting
    }

    /// The login was accepted: its deadline and byte budget end, bandwidth limits begin.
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

    /// What the kernel knows of the client's machine; `None`: the connection is over.
    pub(crate) fn look(&self) -> Option<Look> {
        kernel::look(&self.tcp)
    }

    /// Has the client's machine say something, if it is there.
    pub(crate) fn ask(&self) {
        kernel::ask(&self.tcp);
    }

    pub(crate) fn ask_no_more(&self) {
        kernel::ask_no_more(&self.tcp);
    }

    /// The client's machine has answered.
    pub(crate) fn note_answer(&self) {
        self.connection.note_answer();
    }

    pub(crate) fn session(&self) -> Option<&Arc<Session>> {
        self.session.get()
    }

    /// Bytes per second upwards and downwards, 0 = no limit.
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

    /// A packet comes. `false`: there were too many without an answer.
    pub(super) fn note_packet(&self) -> bool {
        if self.unanswered.fetch_add(1, Ordering::Relaxed) < MOST_UNANSWERED {
            return true;
        }
        self.unanswered.store(0, Ordering::Relaxed);
        let before = self.forgiven.lock().unwrap_or_else(PoisonError::into_inner).replace(Instant::now());
        before.is_none_or(|before| before.elapsed() >= UNANSWERED_TIME)
    }

    /// The packet was data of a channel.
    pub(crate) fn note_data(&self) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let less = |packets: usize| packets.checked_sub(1);
        let _ = self.unanswered.fetch_update(Ordering::Relaxed, Ordering::Relaxed, less);
    }

    /// Packets of data for channels: whoever sends them wants something.
    pub(crate) fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    /// Bytes received and sent, with all of SSH's own.
    pub(crate) fn moved(&self) -> (u64, u64) {
        (self.received.load(Ordering::Relaxed), self.sent.load(Ordering::Relaxed))
    }

    /// We end the connection with a text: the client gets a moment to read it.
    pub(crate) fn say_goodbye(&self) {
        self.says_goodbye.store(true, Ordering::Release);
    }

    pub(super) fn says_goodbye(&self) -> bool {
        self.says_goodbye.load(Ordering::Acquire)
    }

    /// Nothing will be sent any more.
    pub(super) fn note_dead(&self) {
        self.dead.cancel();
    }

    /// Returns when the stream is dead: shut down or dropped.
    pub(crate) async fn dead(&self) {
        self.dead.cancelled().await;
    }

    /// Returns when the client has closed its side. For callbacks, while nobody reads: dead waiters must not win slots.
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
    /// The descriptor goes after a cut has reset it, not before.
    fn drop(&mut self) {
        self.gate().settle();
    }
}

/// Throws away what the kernel holds and sends RST, now and at the drop.
fn reset(tcp: &TcpStream) {
    let lingering = tcp.set_zero_linger();
    let reset = rustix::net::connect_unspec(tcp);
    if let Err(error) = reset {
        tracing::warn!(%error, lingering = lingering.is_err(), "connection could not be reset");
    }
}
