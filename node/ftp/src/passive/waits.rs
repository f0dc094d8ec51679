//! The sessions that wait for a data connection, by client address and port.
//!
//! A wait may end while its connection is still on the way. Its port is then held for that address, so that the late
//! connection is reset and reaches no other session.
//!
//! A wait may also take connections from ranges of other addresses. It then holds its port for all of them.

use std::collections::HashMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::Cidr;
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
    /// The client whose wait at a port has other addresses. An entry counts only while that wait is in `clients`.
    wide: HashMap<u16, Client>,
    /// The last connection to each port that no wait has taken.
    strangers: HashMap<u16, (Instant, IpAddr)>,
    last_id: u64,
    swept_at: Instant,
}

struct Wait {
    id: u64,
    session: Option<task::Id>,
    others: Vec<Cidr>,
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

/// Tells who else has connected to the port of a wait that got no connection.
pub(crate) struct Strangers {
    waits: Arc<Waits>,
    id: u64,
    client: Client,
    port: u16,
    since: Instant,
}

impl Waits {
    pub(super) fn new(ports: RangeInclusive<u16>, data_timeout: Duration) -> Arc<Self> {
        let (clients, wide, strangers) = Default::default();
        let table = Mutex::new(Table { clients, wide, strangers, last_id: 0, swept_at: Instant::now() });
        Arc::new(Waits { ports, data_timeout, table, port_freed: Notify::new() })
    }

    pub(super) async fn expect(self: &Arc<Self>, client: Client, others: &[Cidr]) -> Option<Expected> {
        let deadline = Instant::now() + FREE_PORT_TIMEOUT;
        loop {
            let freed = self.port_freed.notified();
            let expected = self.reserve(client, others);
            if expected.is_some() || Instant::now() >= deadline {
                return expected;
            }
            let _ = timeout(RETRY_INTERVAL, freed).await;
        }
    }

    fn reserve(self: &Arc<Self>, client: Client, others: &[Cidr]) -> Option<Expected> {
        let (mut table, now, session) = (self.table.lock(), Instant::now(), task::try_id());
        table.sweep(now);
        table.last_id += 1;
        let (id, deadline) = (table.last_id, now + self.data_timeout);
        let port = self.choose_port(&table, client, others, now)?;
        let (sender, receiver) = oneshot::channel();
        let wait = Wait { id, session, others: others.to_vec(), ends_at: deadline, sender };
        table.clients.entry(client).or_default().insert(port, wait);
        if !others.is_empty() {
            table.wide.insert(port, client);
        }
        Some(Expected { waits: Arc::clone(self), id, client, port, deadline, receiver: Some(receiver) })
    }

    /// Picks a free port at random. A session reuses its own oldest hold if no port is free, or if it holds over half of
    /// the block. So a client that repeats PASV starves neither itself nor others at its address.
    ///
    /// Waits with other addresses get half of the block, because each may keep every client off its port.
    /// One address can have as many waits as the block has ports. A running transfer holds no port.
    fn choose_port(&self, table: &Table, client: Client, others: &[Cidr], now: Instant) -> Option<u16> {
        let (session, count) = (task::try_id(), self.ports.len());
        let taken = table.clients.get(&client).into_iter().flatten();
        let own = taken.filter(|(_, wait)| wait.session == session && wait.ends_at <= now && !wait.is_over(now));
        let oldest_own = own.clone().filter(|(_, wait)| wait.others == others).min_by_key(|(_, wait)| wait.id);
        let oldest_own = oldest_own.map(|(port, _)| *port);
        let wide = || table.wide.keys().filter(|port| table.wide_wait(**port, now).is_some()).count();
        if own.count() > count / 2 || !others.is_empty() && wide() >= count.div_ceil(2) {
            return oldest_own;
        }
        let mut ports = self.ports.clone().cycle().skip(rand::random_range(0..count.max(1))).take(count);
        ports.find(|port| table.is_free(*port, client, others, now)).or(oldest_own)
    }

    /// Hands a connection to the session that waits for it. If none does, resets it and returns `false`.
    pub(super) fn deliver(&self, from: Client, port: u16, incoming: Incoming) -> bool {
        let (mut table, now) = (self.table.lock(), Instant::now());
        let owner = table.owner(from, port, now);
        let Some(wait) = owner.and_then(|owner| table.clients.get_mut(&owner)?.remove(&port)) else {
            table.strangers.insert(port, (now, from.address));
            return false;
        };
        self.port_freed.notify_waiters();
        now < wait.ends_at && wait.sender.send(incoming).is_ok()
    }
}

impl Table {
    /// Returns a client's wait or hold at a port.
    fn wait(&self, client: Client, port: u16, now: Instant) -> Option<&Wait> {
        self.clients.get(&client)?.get(&port).filter(|wait| !wait.is_over(now))
    }

    fn wide_wait(&self, port: u16, now: Instant) -> Option<(Client, &Wait)> {
        let client = *self.wide.get(&port)?;
        self.wait(client, port, now).filter(|wait| !wait.others.is_empty()).map(|wait| (client, wait))
    }

    /// Returns the client whose wait or hold takes a connection.
    fn owner(&self, from: Client, port: u16, now: Instant) -> Option<Client> {
        let wide = || self.wide_wait(port, now).filter(|(client, wait)| includes(*client, &wait.others, from));
        self.wait(from, port, now).map(|_| from).or_else(|| wide().map(|(client, _)| client))
    }

    /// Returns whether no connection could fit both a new wait and a present one.
    fn is_free(&self, port: u16, client: Client, others: &[Cidr], now: Instant) -> bool {
        let waits_there = |other: &Client| includes(client, others, *other) && self.wait(*other, port, now).is_some();
        self.owner(client, port, now).is_none()
            && (others.is_empty() || self.wide_wait(port, now).is_none() && !self.clients.keys().any(waits_there))
    }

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

/// Returns whether a connection `from` may serve a `client` that has `others` as further addresses.
fn includes(client: Client, others: &[Cidr], from: Client) -> bool {
    client.proxied == from.proxied && others.iter().any(|range| range.contains(from.address))
}

impl Strangers {
    /// Returns the last address that was turned away since the wait began, unless the wait has got its connection.
    pub(crate) fn last(&self) -> Option<IpAddr> {
        let table = self.waits.table.lock();
        table.clients.get(&self.client)?.get(&self.port).filter(|wait| wait.id == self.id)?;
        table.strangers.get(&self.port).filter(|(at, _)| *at >= self.since).map(|(_, address)| *address)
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

    pub(crate) fn strangers(&self) -> Strangers {
        let Expected { id, client, port, deadline, .. } = *self;
        Strangers { waits: Arc::clone(&self.waits), id, client, port, since: deadline - self.waits.data_timeout }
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
