//! A session's bandwidth limits: that of its connection, and that of its user on all nodes (protocol rule 20.2).

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{Direction, State};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Session;

/// The bytes per KB in a user's limits.
const KB: u64 = 1_000;
/// The idle time that a user may make up for. It absorbs the delays of timers.
const BURST: Duration = Duration::from_millis(250);

/// The time at which all bytes transferred so far are within the rate.
pub(crate) type Pacer = Mutex<Option<Instant>>;

/// The limits of one direction.
#[derive(Clone, Debug, Default)]
pub struct Bandwidth {
    /// Bytes per second for this connection; 0 = unlimited.
    pub own: u64,
    pub shared: Option<SharedRate>,
}

/// A rate that several connections share in turns.
#[derive(Clone, Debug)]
pub struct SharedRate {
    bytes_per_second: u64,
    pacer: Arc<Pacer>,
}

impl SharedRate {
    /// Returns the most bytes that a connection may transfer in one turn.
    pub fn turn_bytes(&self) -> usize {
        (self.bytes_per_second / 16).clamp(512, 1 << 20) as usize
    }

    /// Counts transferred bytes, and returns the start of the connection's next turn.
    pub fn spend(&self, bytes: usize) -> Instant {
        let now = Instant::now();
        let (earliest, mut paid_at) = (now.checked_sub(BURST).unwrap_or(now), self.pacer.lock());
        let start = paid_at.map_or(earliest, |at| at.max(earliest));
        *paid_at.insert(start + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64))
    }
}

impl Session {
    /// Returns the current bandwidth limits.
    pub fn bandwidth(&self, direction: Direction) -> Bandwidth {
        let state = self.state();
        let Some(user) = state.user(&self.username) else { return Bandwidth::default() };
        let (own, total) = match direction {
            Direction::Upload => (user.upload_bandwidth, user.rules.total_upload_bandwidth),
            Direction::Download => (user.download_bandwidth, user.rules.total_download_bandwidth),
        };
        let shared = (total > 0).then(|| SharedRate {
            bytes_per_second: self.part_of_node(&state, total.saturating_mul(KB)),
            pacer: Arc::clone(&self.meter.pacers[direction as usize]),
        });
        Bandwidth { own: own.saturating_mul(KB), shared }
    }

    /// Divides a rate among the nodes by their numbers of the user's sessions. The result is at least 1.
    fn part_of_node(&self, state: &State, rate: u64) -> u64 {
        let here = state.user_slots(&self.username).find(|(node, ..)| *node == self.id.node);
        let here = here.map_or(1, |(.., count)| count.slots);
        (rate.saturating_mul(here.into()) / u64::from(state.slots_in_use(&self.username).max(1))).max(1)
    }
}
