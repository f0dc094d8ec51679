//! A day of samples of the node's counters, in under 1 MB of memory.

use std::collections::VecDeque;

use flotilla_cluster::report::{Interval, Rates, Refusals, Span};

use super::meter::per_second;

/// The node's counters at one moment. All but `sessions` count from the node's start, and never fall.
#[derive(Clone, Copy, Default)]
pub(super) struct Sample {
    pub at_ms: u64,
    pub uploaded: u64,
    pub downloaded: u64,
    pub refused: u64,
    pub refused_users: u64,
    pub sessions: u64,
}

/// The samples, oldest first. It is never empty.
pub(super) struct Totals(VecDeque<Sample>);

impl Totals {
    pub fn new() -> Totals {
        Totals([Sample::default()].into())
    }

    pub fn push(&mut self, sample: Sample) {
        self.0.push_back(sample);
        let retained_ms = Span::Day.length_ms() + Span::Day.interval_ms();
        while self.0.get(1).is_some_and(|second| second.at_ms + retained_ms < sample.at_ms) {
            self.0.pop_front();
        }
    }

    /// Returns the span's intervals, newest first. `asked_at` is what the asker's clock shows at `now`.
    pub fn intervals(&self, now: Sample, span: Span, asked_at: u64) -> Vec<Interval> {
        let interval = |end_ms: u64| {
            let (from, to) = (self.at(end_ms.saturating_sub(span.interval_ms()), now), self.at(end_ms, now));
            let rate = |bytes| per_second(bytes, span.interval_ms());
            let (upload, download) = (rate(to.uploaded - from.uploaded), rate(to.downloaded - from.downloaded));
            Interval {
                rates: Rates { upload, download },
                sessions: to.sessions,
                refused_logins: to.refused - from.refused,
            }
        };
        span.ends(asked_at).map_while(|end| now.at_ms.checked_sub(asked_at - end)).map(interval).collect()
    }

    pub fn refusals(&self, now: Sample, span: Span) -> Refusals {
        let from = self.at(now.at_ms.saturating_sub(span.length_ms()), now);
        Refusals { all: now.refused - from.refused, of_known_users: now.refused_users - from.refused_users }
    }

    /// Returns the counters at `at_ms`. Bytes are interpolated, and the others are those of the preceding sample.
    fn at(&self, at_ms: u64, now: Sample) -> Sample {
        let next = self.0.partition_point(|sample| sample.at_ms <= at_ms).max(1);
        let (before, after) = (self.0[next - 1], *self.0.get(next).unwrap_or(&now));
        let (part, whole) = (at_ms.saturating_sub(before.at_ms), (after.at_ms - before.at_ms).max(1));
        let between = |from: u64, to: u64| from + (u128::from(to - from) * u128::from(part) / u128::from(whole)) as u64;
        Sample {
            at_ms,
            uploaded: between(before.uploaded, after.uploaded),
            downloaded: between(before.downloaded, after.downloaded),
            ..before
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steady(seconds: u64) -> Sample {
        Sample { at_ms: seconds * 1_000, uploaded: seconds * 700, refused: seconds, ..Sample::default() }
    }

    #[test]
    fn intervals_follow_the_askers_clock_and_reach_back_to_the_start_or_a_day() {
        let uploads = |all: Vec<Interval>| Vec::from_iter(all.iter().map(|one| one.rates.upload));
        let (mut totals, asked_at) = (Totals::new(), 1_800_000_003_000);
        (1..=2).for_each(|tick| totals.push(steady(tick * 10)));
        assert_eq!(uploads(totals.intervals(steady(28), Span::QuarterHour, asked_at)), [700, 700, 350]);
        (3..=20_000).for_each(|tick| totals.push(steady(tick * 10)));
        for span in Span::ALL {
            assert_eq!(uploads(totals.intervals(steady(200_001), span, asked_at)), [700; 90]);
        }
        assert_eq!(totals.refusals(steady(200_000), Span::Hour).all, 3_600);
        assert!(totals.0.len() < 8_800);
    }
}
