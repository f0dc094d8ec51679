//! Limits a listener's connections so that one client address cannot lock out the others.
//!
//! At the limit, a new connection evicts the longest-idle connection of the address that has the most.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::peer::network;

/// The maximum number of connections. If all have a request in flight, new ones wait in the kernel's backlog.
pub(super) const MAX_CONNECTIONS: usize = 1024;
/// The maximum number of connections from one client address that have a request in flight.
const MAX_BUSY_PER_SOURCE: usize = MAX_CONNECTIONS / 4 * 3;

#[derive(Default)]
pub(super) struct ConnectionLimiter {
    table: Mutex<Table>,
    /// Notified when a connection closes or a request ends.
    changed: Notify,
}

#[derive(Default)]
struct Table {
    /// A logical clock that orders connections and requests.
    tick: u64,
    rows: BTreeMap<u64, Row>,
}

struct Row {
    source: IpAddr,
    /// The number of requests in flight.
    requests: usize,
    /// The logical time at which the connection opened or its last request ended.
    idle_since: u64,
    evicted: CancellationToken,
}

/// The admission decision for a new connection.
enum AdmitOutcome {
    Taken(ConnectionPermit),
    /// The client's address already has too many connections with a request in flight.
    Refused,
    Full,
}

impl ConnectionLimiter {
    /// Waits for a permit for a connection from `peer`. Returns `None` if that source has too many busy connections.
    pub(super) async fn take(self: &Arc<Self>, peer: IpAddr) -> Option<ConnectionPermit> {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            match self.try_take(network(peer)) {
                AdmitOutcome::Taken(permit) => return Some(permit),
                AdmitOutcome::Refused => return None,
                AdmitOutcome::Full => changed.await,
            }
        }
    }

    fn try_take(self: &Arc<Self>, source: IpAddr) -> AdmitOutcome {
        let mut table = self.table.lock();
        if table.is_too_busy(source) {
            return AdmitOutcome::Refused;
        }
        if table.rows.len() >= MAX_CONNECTIONS {
            let Some(row) = table.eviction_candidate().and_then(|id| table.rows.remove(&id)) else {
                return AdmitOutcome::Full;
            };
            row.evicted.cancel();
        }
        table.tick += 1;
        let (id, evicted) = (table.tick, CancellationToken::new());
        table.rows.insert(id, Row { source, requests: 0, idle_since: id, evicted: evicted.clone() });
        AdmitOutcome::Taken(ConnectionPermit { limiter: Arc::clone(self), id, evicted })
    }

    /// Waits until every connection has closed or been evicted.
    pub(super) async fn wait_empty(&self) {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            if self.table.lock().rows.is_empty() {
                return;
            }
            changed.await;
        }
    }
}

impl Table {
    fn is_too_busy(&self, source: IpAddr) -> bool {
        let busy = self.rows.values().filter(|row| row.source == source && row.requests > 0);
        self.rows.len() >= MAX_BUSY_PER_SOURCE && busy.count() >= MAX_BUSY_PER_SOURCE
    }

    /// Picks the connection to evict: among the idle ones, it prefers the client address with the most connections, and
    /// then the longest idle time.
    fn eviction_candidate(&self) -> Option<u64> {
        let mut held: HashMap<IpAddr, usize> = HashMap::new();
        self.rows.values().for_each(|row| *held.entry(row.source).or_default() += 1);
        let idle = self.rows.iter().filter(|(_, row)| row.requests == 0);
        idle.max_by_key(|(_, row)| (held[&row.source], std::cmp::Reverse(row.idle_since))).map(|(id, _)| *id)
    }
}

/// A permit that a connection holds until it closes.
pub(super) struct ConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    id: u64,
    evicted: CancellationToken,
}

impl ConnectionPermit {
    /// Waits until the connection is evicted.
    pub(super) async fn evicted(&self) {
        self.evicted.cancelled().await;
    }

    /// Counts a proxy's connection for its client. Returns `false` if that client has too many busy connections.
    pub(super) fn reassign(&self, client: IpAddr) -> bool {
        let (mut table, source) = (self.limiter.table.lock(), network(client));
        table.rows.entry(self.id).and_modify(|row| row.source = source);
        !table.is_too_busy(source)
    }

    /// Protects the connection from eviction during a request. Returns `None` if it is already evicted, in which case
    /// the request must not start.
    pub(super) fn begin(self: &Arc<Self>) -> Option<InFlightGuard> {
        self.limiter.table.lock().rows.get_mut(&self.id)?.requests += 1;
        Some(InFlightGuard(Arc::clone(self)))
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.limiter.table.lock().rows.remove(&self.id);
        self.limiter.changed.notify_waiters();
    }
}

/// A guard for a request in flight.
pub(super) struct InFlightGuard(Arc<ConnectionPermit>);

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let ConnectionPermit { limiter, id, .. } = &*self.0;
        let mut table = limiter.table.lock();
        table.tick += 1;
        let tick = table.tick;
        if let Some(row) = table.rows.get_mut(id) {
            row.requests -= 1;
            row.idle_since = tick;
        }
        drop(table);
        limiter.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(last: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, last])
    }

    fn taken(limiter: &Arc<ConnectionLimiter>, source: u8) -> Arc<ConnectionPermit> {
        match limiter.try_take(from(source)) {
            AdmitOutcome::Taken(permit) => Arc::new(permit),
            AdmitOutcome::Refused => panic!("refused"),
            AdmitOutcome::Full => panic!("full"),
        }
    }

    #[test]
    fn whoever_holds_most_loses_the_one_that_has_been_idle_for_longest() {
        let limiter = Arc::new(ConnectionLimiter::default());
        let few: Vec<_> = (0..10).map(|_| taken(&limiter, 1)).collect();
        let many: Vec<_> = (10..MAX_CONNECTIONS).map(|_| taken(&limiter, 2)).collect();
        let working = many[0].begin().expect("its place");
        drop(many[1].begin().expect("its place"));
        let new = taken(&limiter, 3);
        let lost: Vec<usize> = (0..many.len()).filter(|at| many[*at].evicted.is_cancelled()).collect();
        assert_eq!(lost, [2], "neither the busy one nor the one that was busy last");
        assert!(many[2].begin().is_none(), "a request that comes too late is not begun");
        assert!(few.iter().chain([&new]).all(|permit| !permit.evicted.is_cancelled()));
        drop(working);
        assert_eq!(limiter.table.lock().rows.len(), MAX_CONNECTIONS);
    }

    #[test]
    fn a_busy_client_of_a_proxy_leaves_places_for_its_other_clients() {
        let limiter = Arc::new(ConnectionLimiter::default());
        let proxied = |client| Some(taken(&limiter, 1)).filter(|permit| permit.reassign(from(client)))?.begin();
        let _busy: Vec<_> = (0..MAX_BUSY_PER_SOURCE).map(|_| proxied(2).expect("its place")).collect();
        assert!(proxied(2).is_none() && proxied(3).is_some());
    }

    #[tokio::test]
    async fn requests_of_one_source_leave_places_for_others_and_who_finds_none_waits() {
        let limiter = Arc::new(ConnectionLimiter::default());
        let busy = |source, count| -> Vec<InFlightGuard> {
            (0..count).map(|_| taken(&limiter, source).begin().expect("its place")).collect()
        };
        let mut first = busy(1, MAX_BUSY_PER_SOURCE);
        assert!(limiter.take(from(1)).await.is_none());
        let _second = busy(2, MAX_CONNECTIONS - MAX_BUSY_PER_SOURCE);
        let mut waiting = std::pin::pin!(limiter.take(from(3)));
        assert!(futures::poll!(waiting.as_mut()).is_pending());
        first.pop();
        assert!(waiting.await.is_some());
    }
}
