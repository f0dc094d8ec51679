//! Tracks unreachable peers. An outage is logged when it begins, then at most once a minute, and when it ends.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_model::NodeId;
use tokio::time::Instant;

/// The minimum interval between two log lines about one outage.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The number of consecutive failed checks that count as an outage. A busy peer may miss one.
const MIN_FAILURES: u64 = 2;

/// The peers whose last check failed.
#[derive(Default)]
pub struct OutageTracker(BTreeMap<NodeId, PeerOutage>);

struct PeerOutage {
    since: Instant,
    last_logged: Option<Instant>,
    /// The number of failed checks since the last log line.
    unlogged_failures: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutageEvent {
    Away { for_ms: u64, failed: u64 },
    Back { after_ms: u64 },
}

impl OutageTracker {
    /// Records one check of a peer. Returns the change to log, if any.
    fn record(&mut self, peer: NodeId, answered: bool, now: Instant) -> Option<OutageEvent> {
        let since = |outage: &PeerOutage| now.duration_since(outage.since).as_millis() as u64;
        if answered {
            let outage = self.0.remove(&peer).filter(|outage| outage.last_logged.is_some())?;
            return Some(OutageEvent::Back { after_ms: since(&outage) });
        }
        let outage = self.0.entry(peer).or_insert(PeerOutage { since: now, last_logged: None, unlogged_failures: 0 });
        outage.unlogged_failures += 1;
        let is_due = match outage.last_logged {
            None => outage.unlogged_failures >= MIN_FAILURES,
            Some(logged) => now.duration_since(logged) >= LOG_INTERVAL,
        };
        is_due.then(|| {
            outage.last_logged = Some(now);
            OutageEvent::Away { for_ms: since(outage), failed: std::mem::take(&mut outage.unlogged_failures) }
        })
    }

    /// Records the result of one connectivity check of `peer`. `failure` is `None` if the peer responded. Logs that the
    /// peer is unreachable or reachable again, if such a message is due.
    pub fn report(&mut self, peer: NodeId, failure: Option<String>) {
        match self.record(peer, failure.is_none(), Instant::now()) {
            Some(OutageEvent::Away { for_ms, failed }) => {
                let why = failure.unwrap_or_default();
                tracing::warn!(event = "peer_away", peer = peer.0, why, for_ms, failed);
            }
            Some(OutageEvent::Back { after_ms }) => tracing::info!(event = "peer_back", peer = peer.0, after_ms),
            None => {}
        }
    }

    /// Returns the peers whose outage was logged and has not ended.
    pub fn peers(&self) -> Vec<NodeId> {
        self.0.iter().filter(|(_, outage)| outage.last_logged.is_some()).map(|(peer, _)| *peer).collect()
    }

    /// Forgets peers that are no longer members.
    pub fn retain(&mut self, members: &[NodeId]) {
        self.0.retain(|peer, _| members.contains(peer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_is_away_for_five_minutes_is_told_six_times_and_once_when_it_is_back() {
        let (mut away, start, peer) = (OutageTracker::default(), Instant::now(), NodeId(2));
        let mut look = |second: u64, answered| away.record(peer, answered, start + Duration::from_secs(second));
        assert_eq!(look(0, true), None);
        assert_eq!((look(1, false), look(2, true)), (None, None), "a look that failed alone");
        let logged: Vec<OutageEvent> = (10..=311).filter_map(|second| look(second, false)).collect();
        assert_eq!(logged[0], OutageEvent::Away { for_ms: 1_000, failed: 2 });
        assert_eq!(logged[1], OutageEvent::Away { for_ms: 61_000, failed: 60 });
        assert_eq!(logged.len(), 6, "{logged:?}");
        assert_eq!(look(312, true), Some(OutageEvent::Back { after_ms: 302_000 }));
        assert_eq!(look(313, true), None);
    }
}
