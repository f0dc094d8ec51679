//! The jumps of the leaders' wall clocks, and the one rule for stored wall times (protocol section 25).
//!
//! Log time cannot jump. So a jump shows as a change of the offset between an entry's wall time and its log time.
//!
//! Events keep their dates when a clock is set back, so a search by time misses those that now lie in the future. Such
//! an event meets no deadline, and can make a deadline's outcome `unknown`. So can a file that arrived while a clock
//! was behind. A clock that is behind should be corrected in one step, or a deadline's notice may be sent twice.

use serde::{Deserialize, Serialize};

use crate::level::CLOCK_JUMPS;
use crate::{LogTime, State, WallTime};

/// The least change of the offset that counts as a jump.
const MIN_JUMP_MS: u64 = 60_000;
/// How far a stored time may lie in the future, because the nodes' clocks differ.
const MAX_SKEW_MS: u64 = 600_000;
const MAX_EARLIER_OFFSETS: usize = 32;
/// The longest time for which a reader may ignore a jump.
const MAX_DISTRUST_MS: u64 = 7 * 24 * 3_600_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaderClock {
    offset_ms: i64,
    /// The earlier offsets that were lower, in rising order. Each has the time at which it ended.
    earlier: Vec<(i64, LogTime)>,
    /// The number of the event that says that the clock was last set back.
    pub last_setback: u64,
}

impl State {
    /// Returns the new record if an entry with these times shows a jump. It comes with the size of a setback that
    /// is larger than the skew between nodes.
    pub(crate) fn clock_after(&self, time: LogTime, wall: WallTime) -> Option<(LeaderClock, Option<u64>)> {
        let offset_ms = wall.0.wrapping_sub(time.0).cast_signed();
        let Some(known) = self.leader_clock.first() else {
            return Some((LeaderClock { offset_ms, ..LeaderClock::default() }, None));
        };

        let jump_ms = offset_ms.abs_diff(known.offset_ms);
        if jump_ms < MIN_JUMP_MS {
            return None;
        }

        let mut clock = LeaderClock { offset_ms, ..LeaderClock::clone(known) };
        clock.earlier.retain(|(earlier, ended)| *earlier < offset_ms && ended.0 + MAX_DISTRUST_MS > time.0);
        if offset_ms < known.offset_ms {
            return Some((clock, (jump_ms > MAX_SKEW_MS).then_some(jump_ms)));
        }

        if clock.earlier.len() < MAX_EARLIER_OFFSETS {
            clock.earlier.push((known.offset_ms, time));
        } else {
            // A lower offset that lasts longer only delays removals.
            clock.earlier[MAX_EARLIER_OFFSETS - 1].1 = time;
        }
        Some((clock, None))
    }

    /// Returns how far the leader's clock has jumped ahead within the last `distrust_ms`.
    pub fn clock_jump_ms(&self, distrust_ms: u64) -> u64 {
        let Some(clock) = self.leader_clock.first() else { return 0 };
        let lowest = clock.earlier.iter().find(|(_, ended)| ended.0 + distrust_ms > self.time().0);
        lowest.map_or(0, |(offset_ms, _)| clock.offset_ms.abs_diff(*offset_ms))
    }

    /// Returns the time by which something may be removed for its age. That is `now`, without the jumps of the last
    /// `distrust_ms`, and never much later than the leader's time.
    pub fn steady_time(&self, now: WallTime, distrust_ms: u64) -> WallTime {
        let Some(leader) = self.leader_time().filter(|_| distrust_ms > 0) else { return now };
        let steady = leader.0.saturating_sub(self.clock_jump_ms(distrust_ms));
        WallTime(now.0.min(steady + MIN_JUMP_MS))
    }

    /// Returns whether a stored time stems from a clock that was ahead. Both `now` and the leader's clock must say so.
    pub fn is_misdated(&self, stored_ms: u64, now: WallTime) -> bool {
        let now = self.leader_time().map_or(now, |leader| leader.max(now));
        self.feature_level() >= CLOCK_JUMPS && WallTime(stored_ms).is_ahead_of(now)
    }

    /// Returns whether the leader's clock was set back after this event.
    pub(crate) fn clock_was_set_back_after(&self, event: u64) -> bool {
        self.last_clock_setback() > event
    }

    /// Returns the number of the event that says that the clock was last set back, or 0.
    pub fn last_clock_setback(&self) -> u64 {
        self.leader_clock.first().map_or(0, |clock| clock.last_setback)
    }

    /// Returns what the clock showed when a jump ahead undid its setback by `by_ms` to `set_to`. Without such a jump,
    /// the setback may have corrected the clock.
    pub fn clock_was_behind_until(&self, set_to: WallTime, by_ms: u64) -> Option<WallTime> {
        let clock = self.leader_clock.first()?;
        let soon_after = set_to.0.saturating_sub(MIN_JUMP_MS)..set_to.0.saturating_add(MAX_DISTRUST_MS);

        for (at, (offset_ms, ended)) in clock.earlier.iter().enumerate() {
            let next_offset_ms = clock.earlier.get(at + 1).map_or(clock.offset_ms, |next| next.0);
            let shown = ended.0.wrapping_add_signed(*offset_ms);
            if soon_after.contains(&shown) && next_offset_ms.abs_diff(*offset_ms) + MAX_SKEW_MS >= by_ms {
                return Some(WallTime(shown));
            }
        }
        None
    }

    /// Returns whether `now` is ahead of the leader's recorded clock. After a jump, that lasts until the next renewal.
    pub fn has_unrecorded_jump(&self, now: WallTime) -> bool {
        self.leader_time().is_some_and(|leader| now.0 >= leader.0.saturating_add(MIN_JUMP_MS))
    }

    fn leader_time(&self) -> Option<WallTime> {
        let clock = self.leader_clock.first()?;
        Some(WallTime(self.time().0.wrapping_add_signed(clock.offset_ms)))
    }
}

impl WallTime {
    /// Returns whether this time lies after `now` by more than the skew between nodes.
    pub fn is_ahead_of(self, now: WallTime) -> bool {
        self.0 > now.0.saturating_add(MAX_SKEW_MS)
    }
}
