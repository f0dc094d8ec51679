//! Compares the wall clock with a user's weekly access times.

use std::fmt;

use flotilla_model::AccessTime;
use jiff::Timestamp;
pub use jiff::tz::TimeZone;

/// A minute of the week in the node's time zone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LocalTime {
    /// 0 is Sunday.
    day_of_week: u8,
    minute: u16,
}

impl LocalTime {
    pub fn now(zone: &TimeZone) -> Self {
        Self::at(Timestamp::now(), zone)
    }

    pub fn start_of(period: &AccessTime) -> Self {
        LocalTime { day_of_week: period.day_of_week, minute: period.from_minute }
    }

    fn at(moment: Timestamp, zone: &TimeZone) -> Self {
        let local = zone.to_datetime(moment);
        let minute = local.hour() as u16 * 60 + local.minute() as u16;
        LocalTime { day_of_week: local.weekday().to_sunday_zero_offset() as u8, minute }
    }

    /// Returns whether one of the periods includes this minute. An empty list allows any time.
    pub fn is_within(self, periods: &[AccessTime]) -> bool {
        let mut today = periods.iter().filter(|period| period.day_of_week == self.day_of_week);
        periods.is_empty() || today.any(|period| (period.from_minute..=period.to_minute).contains(&self.minute))
    }
}

impl fmt::Display for LocalTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", AccessTime::DAYS[usize::from(self.day_of_week)], AccessTime::clock(self.minute))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_night_shift_has_no_gap_at_midnight_and_follows_summer_time() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let shift = [
            AccessTime { day_of_week: 6, from_minute: 22 * 60, to_minute: 23 * 60 + 59 },
            AccessTime { day_of_week: 0, from_minute: 0, to_minute: 6 * 60 },
        ];
        for (moment, wanted) in [
            ("2026-03-28T20:59:59Z", false),
            ("2026-03-28T21:00:00Z", true),
            ("2026-03-28T22:59:59.999Z", true),
            ("2026-03-28T23:00:00Z", true),
            ("2026-03-29T04:00:59Z", true),
            ("2026-03-29T04:01:00Z", false),
            ("2026-03-29T21:00:00Z", false),
        ] {
            assert_eq!(LocalTime::at(moment.parse().unwrap(), &zone).is_within(&shift), wanted, "{moment}");
        }
    }
}
