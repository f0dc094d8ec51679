//! Limits a listener's connections so that one source cannot lock out the others.
//!
//! At the limit, the source with the most connections loses its longest-idle one.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::peer::network;

/// The maximum number of connections. If all have a request in flight, new ones wait in the kernel's backlog.
pub(super) const CONNECTIONS: usize = 1024;
/// The maximum number of connections with a request in flight, per source.
const BUSY: usize = CONNECTIONS / 4 * 3;

#[derive(Default)]
pub(super) struct Places {
    table: Mutex<Table>,
    /// Notified when a connection closes or a request ends.
    changed: Notify,
}

#[derive(Default)]
struct Table {
    /// A logical clock that orders connections and requests.
    turn: u64,
    rows: BTreeMap<u64, Row>,
}

struct Row {
    source: IpAddr,
    /// The number of requests in flight.
    requests: usize,
    /// The logical time at which the connection opened or its last request ended.
    idle_since: u64,
    gives_way: CancellationToken,
}

/// The admission decision for a new connection.
enum Answer {
    Taken(Place),
    /// The source has too many busy connections.
    Refused,
    Full,
}

impl Places {
    /// Waits for a permit for a connection from `peer`. Returns `None` if that source has too many busy connections.
    pub(super) async fn take(self: &Arc<Self>, peer: IpAddr) -> Option<Place> {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            match self.try_take(network(peer)) {
                Answer::Taken(place) => return Some(place),
                Answer::Refused => return None,
                Answer::Full => changed.await,
            }
        }
    }

    fn try_take(self: &Arc<Self>, source: IpAddr) -> Answer {
        let mut table = self.table.lock();
        if table.rows.len() >= BUSY && table.busy(source) >= BUSY {
            return Answer::Refused;
        }
        if table.rows.len() >= CONNECTIONS {
            let Some(row) = table.superfluous().and_then(|id| table.rows.remove(&id)) else { return Answer::Full };
            row.gives_way.cancel();
        }
        table.turn += 1;
        let (id, gives_way) = (table.turn, CancellationToken::new());
        table.rows.insert(id, Row { source, requests: 0, idle_since: id, gives_way: gives_way.clone() });
        Answer::Taken(Place { places: Arc::clone(self), id, gives_way })
    }

    /// Waits until all permits are released.
    pub(super) async fn emptied(&self) {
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
    fn busy(&self, source: IpAddr) -> usize {
        self.rows.values().filter(|row| row.source == source && row.requests > 0).count()
    }

    /// Picks an idle connection to evict: the longest-idle one of the source with the most connections.
    fn superfluous(&self) -> Option<u64> {
        let mut held: HashMap<IpAddr, usize> = HashMap::new();
        self.rows.values().for_each(|row| *held.entry(row.source).or_default() += 1);
        let idle = self.rows.iter().filter(|(_, row)| row.requests == 0);
        idle.max_by_key(|(_, row)| (held[&row.source], std::cmp::Reverse(row.idle_since))).map(|(id, _)| *id)
    }
}

/// A permit that a connection holds until it closes.
pub(super) struct Place {
    places: Arc<Places>,
    id: u64,
    gives_way: CancellationToken,
}

impl Place {
    /// Waits until the connection is evicted.
    pub(super) async fn gives_way(&self) {
        self.gives_way.cancelled().await;
    }

    /// Protects the connection from eviction during a request. Returns `None` if it is already evicted, in which case
    /// the request must not start.
    pub(super) fn begin(self: &Arc<Self>) -> Option<UnderWay> {
        self.places.table.lock().rows.get_mut(&self.id)?.requests += 1;
        Some(UnderWay(Arc::clone(self)))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.table.lock().rows.remove(&self.id);
        self.places.changed.notify_waiters();
    }
}

/// A guard for a request in flight.
pub(super) struct UnderWay(Arc<Place>);

impl Drop for UnderWay {
    fn drop(&mut self) {
        let Place { places, id, .. } = &*self.0;
        let mut table = places.table.lock();
        table.turn += 1;
        let turn = table.turn;
        if let Some(row) = table.rows.get_mut(id) {
            row.requests -= 1;
            row.idle_since = turn;
        }
        drop(table);
        places.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(last: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, last])
    }

    fn taken(places: &Arc<Places>, source: u8) -> Arc<Place> {
        match places.try_take(from(source)) {
            Answer::Taken(place) => Arc::new(place),
            Answer::Refused => panic!("refused"),
            Answer::Full => panic!("full"),
        }
    }

    #[test]
    fn whoever_holds_most_loses_the_one_that_has_been_idle_for_longest() {
        let places = Arc::new(Places::default());
        let few: Vec<_> = (0..10).map(|_| taken(&places, 1)).collect();
        let many: Vec<_> = (10..CONNECTIONS).map(|_| taken(&places, 2)).collect();
        let working = many[0].begin().expect("its place");
        drop(many[1].begin().expect("its place"));
        let new = taken(&places, 3);
        let lost: Vec<usize> = (0..many.len()).filter(|at| many[*at].gives_way.is_cancelled()).collect();
        assert_eq!(lost, [2], "neither the busy one nor the one that was busy last");
        assert!(many[2].begin().is_none(), "a request that comes too late is not begun");
        assert!(few.iter().chain([&new]).all(|place| !place.gives_way.is_cancelled()));
        drop(working);
        assert_eq!(places.table.lock().rows.len(), CONNECTIONS);
    }

    #[tokio::test]
    async fn requests_of_one_source_leave_places_for_others_and_who_finds_none_waits() {
        let places = Arc::new(Places::default());
        let busy = |source, count| -> Vec<UnderWay> {
            (0..count).map(|_| taken(&places, source).begin().expect("its place")).collect()
        };
        let mut first = busy(1, BUSY);
        assert!(places.take(from(1)).await.is_none());
        let _second = busy(2, CONNECTIONS - BUSY);
        let mut waiting = std::pin::pin!(places.take(from(3)));
        assert!(futures::poll!(waiting.as_mut()).is_pending());
        first.pop();
        assert!(waiting.await.is_some());
    }
}
