//! The sessions that wait for a data connection, by client address and port.
//!
//! A wait may end while its connection is still on the way. Its port is then held for that address, so that the late
//! connection is reset and reaches no other session.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot};
use tokio::task;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Client, Incoming};

/// How long the port of an ended wait is held. It covers two retransmissions of a SYN.
const HOLD: Duration = Duration::from_secs(4);
/// How long a session waits for a free port. It is longer than [`HOLD`].
const FREE_PORT_TIMEOUT: Duration = Duration::from_secs(6);
/// How often a session without a port looks for holds that have run out.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Waits {
    pub(super) ports: RangeInclusive<u16>,
    data_timeout: Duration,
    table: Mutex<Table>,
    port_freed: Notify,
}

struct Table {
    clients: HashMap<Client, HashMap<u16, Wait>>,
    last_id: u64,
    swept_at: Instant,
}

struct Wait {
    id: u64,
    session: Option<task::Id>,
    /// When the wait ends or ended, and its hold begins.
    ends_at: Instant,
    sender: oneshot::Sender<Incoming>,
}

/// A session's wait for one data connection. Dropping it resets a connection that was not taken.
pub(crate) struct Expected {
    waits: Arc<Waits>,
    id: u64,
    client: Client,
    port: u16,
    deadline: Instant,
    receiver: Option<oneshot::Receiver<Incoming>>,
}

impl Waits {
    pub(super) fn new(ports: RangeInclusive<u16>, data_timeout: Duration) -> Arc<Self> {
        let table = Mutex::new(Table { clients: HashMap::new(), last_id: 0, swept_at: Instant::now() });
        Arc::new(Waits { ports, data_timeout, table, port_freed: Notify::new() })
    }

    pub(super) async fn expect(self: &Arc<Self>, client: Client) -> Option<Expected> {
        let deadline = Instant::now() + FREE_PORT_TIMEOUT;
        loop {
            let freed = self.port_freed.notified();
            let expected = self.reserve(client);
            if expected.is_some() || Instant::now() >= deadline {
                return expected;
            }
            let _ = timeout(RETRY_INTERVAL, freed).await;
        }
    }

    fn reserve(self: &Arc<Self>, client: Client) -> Option<Expected> {
        let (mut table, now, session) = (self.table.lock(), Instant::now(), task::try_id());
        table.sweep(now);
        table.last_id += 1;
        let (id, deadline) = (table.last_id, now + self.data_timeout);
        let taken = table.clients.entry(client).or_default();
        let port = self.choose_port(taken, session, now)?;
        let (sender, receiver) = oneshot::channel();
        taken.insert(port, Wait { id, session, ends_at: deadline, sender });
        Some(Expected { waits: Arc::clone(self), id, client, port, deadline, receiver: Some(receiver) })
    }

    /// Picks a free port at random. A session reuses its own oldest hold if no port is free, or if it holds over half of
    /// the block. So a client that repeats PASV starves neither itself nor others at its address.
    fn choose_port(&self, taken: &HashMap<u16, Wait>, session: Option<task::Id>, now: Instant) -> Option<u16> {
        let own = taken.iter().filter(|(_, wait)| wait.session == session && wait.ends_at <= now && !wait.is_over(now));
        let oldest_own = own.clone().min_by_key(|(_, wait)| wait.id).map(|(port, _)| *port);
        let count = self.ports.len();
        if own.count() > count / 2 {
            return oldest_own;
        }
        let mut ports = self.ports.clone().cycle().skip(rand::random_range(0..count.max(1))).take(count);
        ports.find(|port| taken.get(port).is_none_or(|wait| wait.is_over(now))).or(oldest_own)
    }

    /// Hands a connection to the session that waits for it. If none does, resets it and returns `false`.
    pub(super) fn deliver(&self, client: Client, port: u16, incoming: Incoming) -> bool {
        let wait = self.table.lock().clients.get_mut(&client).and_then(|taken| taken.remove(&port));
        let Some(wait) = wait else { return false };
        self.port_freed.notify_waiters();
        Instant::now() < wait.ends_at && wait.sender.send(incoming).is_ok()
    }
}

impl Table {
    /// Removes the holds that have run out, at most once per [`HOLD`].
    fn sweep(&mut self, now: Instant) {
        if now >= self.swept_at + HOLD {
            self.swept_at = now;
            self.clients.retain(|_, taken| {
                taken.retain(|_, wait| !wait.is_over(now));
                !taken.is_empty()
            });
        }
    }
}

impl Wait {
    /// Returns whether both the wait and its hold have ended.
    fn is_over(&self, now: Instant) -> bool {
        now >= self.ends_at + HOLD
    }
}

impl Expected {
    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Waits for the connection, and returns it with the bytes read after its PROXY header. Returns `None` if no usable
    /// connection came within the data timeout, and on every later call. This is cancel-safe.
    pub(crate) async fn connection(&mut self) -> Option<(TcpStream, Vec<u8>)> {
        let received = timeout_at(self.deadline, self.receiver.as_mut()?).await;
        self.receiver = None;
        let incoming = received.ok()?.ok()?;
        if !self.client.proxied && incoming.has_stray_header(self.port).ok()? {
            tracing::warn!(sender = "ftp", "a data port got a PROXY header, but its listener takes none (ftp.listen)");
            return None;
        }
        incoming.take().ok()
    }
}

impl Drop for Expected {
    fn drop(&mut self) {
        let mut table = self.waits.table.lock();
        let wait = table.clients.get_mut(&self.client).and_then(|taken| taken.get_mut(&self.port));
        if let Some(wait) = wait.filter(|wait| wait.id == self.id) {
            wait.ends_at = wait.ends_at.min(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests;
