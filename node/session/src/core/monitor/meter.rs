//! Derives a rate from occasional readings of a byte counter.

use std::collections::VecDeque;

/// The least time over which a rate is averaged, because clients send in bursts.
/// A node takes a reading at least every 10 s, so `cluster activity` averages over the last 3 to 13 s.
const WINDOW_MS: u64 = 3_000;
/// The least time between two retained readings. Several nodes may each ask once a second.
const MIN_GAP_MS: u64 = 900;
const MAX_READINGS: usize = 20;

/// The latest readings of one counter, oldest first. It is never empty.
pub(super) struct Meter(VecDeque<Reading>);

struct Reading {
    at_ms: u64,
    bytes: u64,
    rate: u64,
}

impl Meter {
    pub fn starting_at(at_ms: u64) -> Meter {
        Meter([Reading { at_ms, bytes: 0, rate: 0 }].into())
    }

    /// Records a reading, and returns the rate in bytes per second.
    pub fn measure(&mut self, at_ms: u64, bytes: u64) -> u64 {
        let base = self.0.iter().rfind(|old| old.at_ms + WINDOW_MS <= at_ms).unwrap_or(&self.0[0]);
        let rate = per_second(bytes.saturating_sub(base.bytes), at_ms.saturating_sub(base.at_ms));
        if self.0.back().is_some_and(|last| last.at_ms + MIN_GAP_MS <= at_ms) {
            if self.0.len() == MAX_READINGS {
                self.0.pop_front();
            }
            self.0.push_back(Reading { at_ms, bytes, rate });
        }
        rate
    }

    pub fn recent_rates(&self) -> Vec<u64> {
        self.0.iter().map(|reading| reading.rate).collect()
    }
}

/// Returns a rate. A time under a second counts as a second, so that a first burst is not extrapolated.
pub(super) fn per_second(bytes: u64, elapsed_ms: u64) -> u64 {
    bytes.saturating_mul(1_000) / elapsed_ms.max(1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_shows_as_zero_however_often_the_meter_is_read() {
        let mut meter = Meter::starting_at(0);
        let rates = Vec::from_iter((0..4_000).map(|tick| meter.measure(tick * 10, tick.min(3_000) * 50)));
        assert_eq!([rates[1], rates[3_000], rates[3_400]], [50, 5_000, 0]);
        assert_eq!(meter.recent_rates().len(), MAX_READINGS);
    }
}
