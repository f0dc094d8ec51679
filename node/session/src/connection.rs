//! The state of an accepted connection: its addresses, the liveness of its client (protocol rule 2.5), and the [`Gate`]
//! that can stop its IO.

pub mod clients;
pub mod gate;
pub(crate) mod login_progress;
mod stall;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_cluster::login_monitor::{FTP_CLIENT, HTTP_CLIENT};
pub use flotilla_model::Protocol;
use flotilla_model::{Link, SecretDigest, StoredProtocol};
pub use login_progress::PasswordVersion;
use tokio::sync::Notify;
use tokio::time::Instant;

use self::login_progress::LoginProgress;
use crate::connection::gate::Gate;
use crate::login_monitor::KeyOffers;

/// A client silent for this long is probed.
pub const SILENCE: Duration = Duration::from_secs(2);
/// The time in which a probed client must answer.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time after which a client that reads no replies counts as silent, even while one of its requests is running.
pub const SEND_STALL: Duration = Duration::from_secs(8);

/// The liveness of a client, as far as it is known without a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientLiveness {
    Alive,
    /// The client is silent and must be probed.
    NeedsProbe,
}

/// The state of one accepted connection, shared by the front end and the session.
pub struct Connection {
    gate: Arc<Gate>,
    remote: SocketAddr,
    local: SocketAddr,
    protocol: Protocol,
    started: Instant,
    /// The time of the last received bytes, in milliseconds after `started`.
    received_at: AtomicU64,
    received: Notify,
    /// The time of the last request, in milliseconds after `started`.
    requested_at: AtomicU64,
    jobs: AtomicUsize,
    idle: Notify,
    probe: OnceLock<Box<dyn Fn() + Send + Sync>>,
    keepalive: OnceLock<Box<dyn Fn() + Send + Sync>>,
    /// The time of the last call of `keepalive`, in milliseconds after `started`.
    keepalive_at: AtomicU64,
    close_check: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    give_way: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    client: OnceLock<String>,
    /// The link of a guest, as it was at the login.
    pub(crate) link: OnceLock<Arc<Link>>,
    /// The portal login that the session belongs to.
    pub(crate) ticket: OnceLock<SecretDigest>,
    pub(crate) offers: KeyOffers,
    pub login: LoginProgress,
}

impl Connection {
    pub fn new(remote: SocketAddr, local: SocketAddr) -> Arc<Self> {
        Self::with_protocol(remote, local, Protocol::Ssh)
    }

    pub fn with_protocol(remote: SocketAddr, local: SocketAddr, protocol: Protocol) -> Arc<Self> {
        Arc::new(Connection {
            gate: Gate::new(),
            remote,
            local,
            protocol,
            started: Instant::now(),
            received_at: AtomicU64::new(0),
            received: Notify::new(),
            requested_at: AtomicU64::new(0),
            jobs: AtomicUsize::new(0),
            idle: Notify::new(),
            probe: OnceLock::new(),
            keepalive: OnceLock::new(),
            keepalive_at: AtomicU64::new(0),
            close_check: OnceLock::new(),
            give_way: OnceLock::new(),
            client: OnceLock::new(),
            link: OnceLock::new(),
            ticket: OnceLock::new(),
            offers: KeyOffers::default(),
            login: LoginProgress::default(),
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
    pub fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// Returns whether an FTP client uses TLS, and `None` for other protocols.
    pub(crate) fn tls(&self, is_transfer: bool) -> Option<bool> {
        (self.protocol == Protocol::Ftp).then(|| self.login.uses_tls(is_transfer))
    }

    /// Returns the `protocol` to store in a session or a file event.
    pub(crate) fn stored_protocol(&self, name: &str, is_transfer: bool) -> String {
        let tls = self.tls(is_transfer);
        StoredProtocol { name, tls, link: self.link.get().map(|link| link.id()) }.to_string()
    }

    /// Sets the client's version string. Later calls are ignored.
    pub fn set_client_version(&self, version: String) {
        let _ = self.client.set(match self.protocol {
            Protocol::Ftp | Protocol::Http => format!("{} {version}", self.protocol.unnamed_client()),
            // Quotation marks keep this client from being listed under another protocol.
            Protocol::Ssh if version.starts_with(FTP_CLIENT) || version.starts_with(HTTP_CLIENT) => {
                format!("{version:?}")
            }
            Protocol::Ssh => version,
        });
    }

    /// Returns the client's version string, or [`Protocol::unnamed_client`] if none has arrived yet.
    pub fn client(&self) -> &str {
        self.client.get().map_or(self.protocol.unnamed_client(), String::as_str)
    }

    /// Returns whether the client's name alone shows that it has a habit.
    pub fn has(&self, habit: clients::Habit) -> bool {
        clients::Client::of(self.client(), 0).has(habit)
    }

    /// Records that the client sent bytes. The socket calls this after each non-empty read, so it must stay cheap.
    pub fn note_received(&self) {
        self.received_at.store(self.now(), Ordering::Release);
        self.received.notify_waiters();
    }

    /// Records a request to the session. Keepalives do not count.
    pub(crate) fn note_request(&self) {
        self.requested_at.store(self.now(), Ordering::Relaxed);
    }

    /// Returns the time since the last request, or zero while a job is running.
    pub fn idle_time(&self) -> Duration {
        if self.jobs() > 0 {
            return Duration::ZERO;
        }
        self.started.elapsed().saturating_sub(Duration::from_millis(self.requested_at.load(Ordering::Relaxed)))
    }

    /// Returns the milliseconds since `started`.
    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Records that the client's machine answered a probe. The client program may still be silent.
    pub fn note_answer(&self) {
        self.received.notify_waiters();
    }

    /// Returns the time since the client last sent bytes.
    pub fn silence(&self) -> Duration {
        self.started.elapsed().saturating_sub(Duration::from_millis(self.received_at.load(Ordering::Acquire)))
    }

    /// Sets the function that probes the client's machine and calls [`Self::note_answer`] if it answers. The probe must
    /// not depend on the client program.
    ///
    /// The front end sets it once, before the login, because a slow login can be probed too.
    pub fn set_probe(&self, hook: Box<dyn Fn() + Send + Sync>) {
        let _ = self.probe.set(hook);
    }

    /// Sets the function behind [`Self::has_client_closed`].
    pub fn set_close_check(&self, check: Box<dyn Fn() -> bool + Send + Sync>) {
        let _ = self.close_check.set(check);
    }

    /// Returns whether the client has closed the connection. The kernel knows that before the front end does.
    pub fn has_client_closed(&self) -> bool {
        self.close_check.get().is_some_and(|check| check())
    }

    /// Sets the function that ends the session if it is idle, and returns whether it has. Another login calls it when
    /// it needs the slot (protocol rule 24.3).
    pub fn set_give_way(&self, hook: Box<dyn Fn() -> bool + Send + Sync>) {
        let _ = self.give_way.set(hook);
    }

    pub(crate) fn gives_way(&self) -> bool {
        self.give_way.get().is_some_and(|hook| hook())
    }

    /// Counts a job, such as a file operation, as running until the returned guard is dropped. Meanwhile the session is
    /// considered alive, and still counts towards the user's session limit.
    pub fn job(self: &Arc<Self>) -> Job {
        self.jobs.fetch_add(1, Ordering::AcqRel);
        Job { connection: Arc::clone(self) }
    }

    pub fn jobs(&self) -> usize {
        self.jobs.load(Ordering::Acquire)
    }

    /// Waits until none of the connection's operations is running. No new operation starts once the connection was
    /// ended by force.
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

    /// Returns the client's liveness without probing it.
    pub fn liveness(&self) -> ClientLiveness {
        let stalled = self.gate.stalled().is_some_and(|since| since >= SEND_STALL);
        if !stalled && (self.jobs() > 0 || self.silence() < SILENCE) {
            ClientLiveness::Alive
        } else {
            ClientLiveness::NeedsProbe
        }
    }

    /// Returns whether unsent data would hold up a liveness probe. A missing answer then does not prove that the client
    /// is dead.
    ///
    /// Returns `false` once sending has been blocked for [`SEND_STALL`].
    pub fn is_probe_blocked(&self) -> bool {
        self.gate.stalled().is_some_and(|since| since < SEND_STALL)
    }

    /// Probes the client. Returns whether its machine answers, or any byte arrives, within [`PROBE_TIMEOUT`].
    pub async fn probe_client(&self) -> bool {
        let received = self.received.notified();
        tokio::pin!(received);
        received.as_mut().enable();
        if let Some(probe) = self.probe.get() {
            probe();
        }
        tokio::time::timeout(PROBE_TIMEOUT, received).await.is_ok()
    }
}

/// A guard that counts one operation of a connection as running until it is dropped.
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
