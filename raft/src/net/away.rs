//! Tracks unreachable peers. An outage is logged when it begins, then at most once a minute, and when it ends.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_model::NodeId;
use tokio::time::Instant;

/// The minimum interval between two log lines about one outage.
const AGAIN: Duration = Duration::from_secs(60);
/// The number of consecutive failed checks that count as an outage. A busy peer may miss one.
const FAILED: u64 = 2;

/// The peers whose last check failed.
#[derive(Default)]
pub struct Away(BTreeMap<NodeId, Silence>);

struct Silence {
    since: Instant,
    told: Option<Instant>,
    /// The number of failed checks since the last log line.
    untold: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    Away { for_ms: u64, failed: u64 },
    Back { after_ms: u64 },
}

impl Away {
    /// Records one check of a peer. Returns the change to log, if any.
    fn looked(&mut self, peer: NodeId, answered: bool, now: Instant) -> Option<News> {
        let since = |silence: &Silence| now.duration_since(silence.since).as_millis() as u64;
        if answered {
            let silence = self.0.remove(&peer).filter(|silence| silence.told.is_some())?;
            return Some(News::Back { after_ms: since(&silence) });
        }
        let silence = self.0.entry(peer).or_insert(Silence { since: now, told: None, untold: 0 });
        silence.untold += 1;
        let is_due = match silence.told {
            None => silence.untold >= FAILED,
            Some(told) => now.duration_since(told) >= AGAIN,
        };
        is_due.then(|| {
            silence.told = Some(now);
            News::Away { for_ms: since(silence), failed: std::mem::take(&mut silence.untold) }
        })
    }

    /// Records one check of a peer, and logs an outage or its end when due.
    pub fn tell(&mut self, peer: NodeId, failure: Option<String>) {
        match self.looked(peer, failure.is_none(), Instant::now()) {
            Some(News::Away { for_ms, failed }) => {
                let why = failure.unwrap_or_default();
                tracing::warn!(event = "peer_away", peer = peer.0, why, for_ms, failed);
            }
            Some(News::Back { after_ms }) => tracing::info!(event = "peer_back", peer = peer.0, after_ms),
            None => {}
        }
    }

    /// Returns the peers whose outage was logged and has not ended.
    pub fn peers(&self) -> Vec<NodeId> {
        self.0.iter().filter(|(_, silence)| silence.told.is_some()).map(|(peer, _)| *peer).collect()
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
        let (mut away, start, peer) = (Away::default(), Instant::now(), NodeId(2));
        let mut look = |second: u64, answered| away.looked(peer, answered, start + Duration::from_secs(second));
        assert_eq!(look(0, true), None);
        assert_eq!((look(1, false), look(2, true)), (None, None), "a look that failed alone");
        let told: Vec<News> = (10..=311).filter_map(|second| look(second, false)).collect();
        assert_eq!(told[0], News::Away { for_ms: 1_000, failed: 2 });
        assert_eq!(told[1], News::Away { for_ms: 61_000, failed: 60 });
        assert_eq!(told.len(), 6, "{told:?}");
        assert_eq!(look(312, true), Some(News::Back { after_ms: 302_000 }));
        assert_eq!(look(313, true), None);
    }
}
