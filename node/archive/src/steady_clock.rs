//! A time of day that is safe to remove events by. It ignores a clock that is ahead for less than ten minutes, as after
//! a boot.

use std::time::Duration;

use tokio::time::Instant;

/// The least time between the two readings that confirm a time.
const READING_INTERVAL: Duration = Duration::from_mins(10);

/// Times are in ms since 1970.
pub(crate) struct SteadyClock {
    confirmed: u64,
    reading: u64,
    read_at: Instant,
}

impl SteadyClock {
    pub fn new(now: u64) -> SteadyClock {
        SteadyClock { confirmed: 0, reading: now, read_at: Instant::now() }
    }

    /// Returns the latest time that `now` and the last two readings have all reached. It is 0 before the second one.
    pub fn confirmed(&mut self, now: u64) -> u64 {
        if self.read_at.elapsed() >= READING_INTERVAL {
            *self = SteadyClock { confirmed: self.reading.min(now), ..SteadyClock::new(now) };
        }
        self.confirmed.min(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_is_ahead_at_one_reading_is_never_confirmed() {
        const AHEAD: u64 = 1_000;
        let mut clock = SteadyClock::new(AHEAD);
        assert_eq!(clock.confirmed(AHEAD), 0);
        for (now, confirmed) in [(10, 10), (20, 10), (AHEAD, 20), (40, 40), (50, 40)] {
            tokio::time::advance(READING_INTERVAL).await;
            assert_eq!([clock.confirmed(now), clock.confirmed(AHEAD)], [confirmed; 2]);
        }
    }
}
