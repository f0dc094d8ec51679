//! The periods whose events a restore or a recovery has lost, and the hook ids that skip them (protocol rule 12.9).
//!
//! Event numbers have no gaps, so new events take the numbers of the lost ones. Receivers have seen those numbers as
//! hook ids. So each period starts a new series of ids.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, State, WallTime};

/// The ids that are left for lost events if the clock cannot start a new series.
const SKIPPED_IDS: u64 = 1 << 32;
/// The range over which such a series is spread, so that two restores of one backup differ.
const SPREAD_IDS: u64 = 1 << 40;

/// A time in which the cluster may have had events that this history lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostPeriod {
    /// The number of the first event after the period. That event records the restore or the recovery.
    pub next_event: u64,
    /// The hook id of `next_event`. Later events count on from it.
    pub next_hook_id: u64,
    pub from: WallTime,
    pub until: WallTime,
}

impl LostPeriod {
    /// Describes a period that ends after the last event of `state`.
    ///
    /// The new ids start at the microseconds since 1970. No cluster has an event each microsecond, so no earlier series
    /// has come that far, not even one that `state` knows nothing of. Such ids are exact in JSON, which has 53 bits.
    pub(crate) fn after(state: &State, from: WallTime, until: WallTime) -> LostPeriod {
        let (last, now_us) = (state.last_event_number(), until.0.saturating_mul(1_000));
        let last_id = state.hook_id(last);
        // The clock is wrong, or was at an earlier restore, if it has not passed the ids in use.
        let next_hook_id =
            if now_us > last_id { now_us } else { last_id.saturating_add(SKIPPED_IDS + now_us % SPREAD_IDS) };
        LostPeriod { next_event: last + 1, next_hook_id, from, until }
    }
}

impl State {
    /// Returns the lost periods, oldest first.
    pub fn lost_periods(&self) -> impl DoubleEndedIterator<Item = &LostPeriod> {
        self.lost_periods.range(..).map(|period| &**period)
    }

    /// Returns the id of the hook call for the event `number`. The ids ascend with the numbers.
    pub fn hook_id(&self, number: u64) -> u64 {
        let period = self.lost_periods().rfind(|period| period.next_event <= number);
        period.map_or(number, |period| period.next_hook_id.saturating_add(number - period.next_event))
    }

    /// Returns the highest event number whose hook id is at most `id`.
    pub fn event_at_hook_id(&self, id: u64) -> u64 {
        let before = self.lost_periods().rfind(|period| period.next_hook_id <= id);
        let number = before.map_or(id, |period| period.next_event + (id - period.next_hook_id));
        let after = self.lost_periods().find(|period| period.next_hook_id > id);
        after.map_or(number, |period| number.min(period.next_event - 1))
    }

    /// Returns the time up to which the history is complete, if the log is certain up to the entry `index`. An event
    /// that is dated after `now` had a wrong clock, and proves nothing.
    pub fn history_complete_until(&self, index: LogIndex, now: WallTime) -> WallTime {
        let last = self.events_in(0..=u64::MAX).rfind(|event| event.index <= index && event.wall <= now);
        last.map_or(WallTime(0), |event| event.wall)
    }
}
