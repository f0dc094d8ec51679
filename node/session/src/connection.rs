//! One accepted connection before and after its login: its gate, its addresses, and whether its client still lives (`docs/protocol.md` 2.5).

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::door::Offers;
use crate::gate::Gate;

/// A client silent for this long is probed.
pub const SILENCE: Duration = Duration::from_secs(2);
/// What a probed client has to answer within.
pub const PROBE_ANSWER: Duration = Duration::from_secs(2);
/// A job that waits to send counts as silence once the send queue has not moved for this long.
pub const SEND_STALL: Duration = Duration::from_secs(8);

/// Whether a session's client can be believed to be there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
    Alive,
    /// Silent: ask it.
    Doubtful,
}

/// One per accepted connection; the front end and the session share it.
pub struct Connection {
    gate: Arc<Gate>,
    remote: SocketAddr,
    local: SocketAddr,
    protocol: &'static str,
    started: Instant,
    /// Milliseconds after `started`.
    received_at: AtomicU64,
    received: Notify,
    /// Milliseconds after `started`.
    asked_at: AtomicU64,
    jobs: AtomicUsize,
    idle: Notify,
    probe: OnceLock<Box<dyn Fn() + Send + Sync>>,
    client: OnceLock<String>,
    pub(crate) offers: Offers,
}

impl Connection {
    pub fn new(remote: SocketAddr, local: SocketAddr) -> Arc<Self> {
        Self::with_protocol(remote, local, "SFTP")
    }

    pub fn with_protocol(remote: SocketAddr, local: SocketAddr, protocol: &'static str) -> Arc<Self> {
        Arc::new(Connection {
            gate: Gate::new(),
            remote,
            local,
            protocol,
            started: Instant::now(),
            received_at: AtomicU64::new(0),
            received: Notify::new(),
            asked_at: AtomicU64::new(0),
            jobs: AtomicUsize::new(0),
            idle: Notify::new(),
            probe: OnceLock::new(),
            client: OnceLock::new(),
            offers: Offers::default(),
        })
    }

    pub fn gate(&self) -> &Arc<Gate> {
        &self.gate
    }
    pub fn remote(&self) -> SocketAddr {
        self.remote
    }
    pub fn local(&self) -> SocketAddr {
        self.local
    }
    pub fn protocol(&self) -> &'static str {
        self.protocol
    }

    /// The version string that the client began with; once.
    pub fn name_client(&self, version: String) {
        let _ = self.client.set(version);
    }

    /// Empty while it has said nothing.
    pub fn client(&self) -> &str {
        self.client.get().map_or("", String::as_str)
    }

    /// Bytes came from the client. Called by the socket at each read that gave some: one atomic store.
    pub fn note_received(&self) {
        self.received_at.store(self.now(), Ordering::Release);
        self.received.notify_waiters();
    }

    /// The client asks for something of its session. Keepalives do not come here.
    pub(crate) fn note_request(&self) {
        self.asked_at.store(self.now(), Ordering::Relaxed);
    }

    /// How long nothing was asked for and nothing ran.
    pub fn rest(&self) -> Duration {
        if self.jobs() > 0 {
            return Duration::ZERO;
        }
        self.started.elapsed().saturating_sub(Duration::from_millis(self.asked_at.load(Ordering::Relaxed)))
    }

    /// Milliseconds after `started`.
    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The client's machine has answered a probe, though its program may say nothing.
    pub fn note_answer(&self) {
        self.received.notify_waiters();
    }

    /// How long nothing came from the client.
    pub fn silence(&self) -> Duration {
        self.started.elapsed().saturating_sub(Duration::from_millis(self.received_at.load(Ordering::Acquire)))
    }

    /// Asks the client's machine whether it is there, whatever its program does, and calls `note_answer` if so. Set once by the front end,
    /// before the login: one that takes long is asked for, too.
    pub fn set_probe(&self, hook: Box<dyn Fn() + Send + Sync>) {
        let _ = self.probe.set(hook);
    }

    /// Counts a job as running until dropped: a session that works is not a ghost, and its slot is not given back before.
    pub fn job(self: &Arc<Self>) -> Job {
        self.jobs.fetch_add(1, Ordering::AcqRel);
        Job { connection: Arc::clone(self) }
    }

    pub fn jobs(&self) -> usize {
        self.jobs.load(Ordering::Acquire)
    }

    /// Returns when no job runs. No new one starts once the gate is cut: jobs check it.
    pub async fn jobs_done(&self) {
        loop {
            let idle = self.idle.notified();
            tokio::pin!(idle);
            idle.as_mut().enable();
            if self.jobs() == 0 {
                return;
            }
            idle.await;
        }
    }

    /// The judgement without asking.
    pub fn life(&self) -> Life {
        let stalled = self.gate.stalled().is_some_and(|since| since >= SEND_STALL);
        if !stalled && (self.jobs() > 0 || self.silence() < SILENCE) { Life::Alive } else { Life::Doubtful }
    }

    /// A probe is held back behind data that does not move: until that has stalled for long nothing can be said of the client.
    pub fn is_unknown(&self) -> bool {
        self.gate.stalled().is_some_and(|since| since < SEND_STALL)
    }

    /// Asks for a doubtful client and waits for its machine's answer, or any byte. `false`: nothing came in time.
    pub async fn ask(&self) -> bool {
        let received = self.received.notified();
        tokio::pin!(received);
        received.as_mut().enable();
        if let Some(probe) = self.probe.get() {
            probe();
        }
        tokio::time::timeout(PROBE_ANSWER, received).await.is_ok()
    }
}

/// A running job of a connection.
pub struct Job {
    connection: Arc<Connection>,
}

impl Drop for Job {
    fn drop(&mut self) {
        if self.connection.jobs.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.connection.idle.notify_waiters();
        }
    }
}
