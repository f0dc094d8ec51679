//! Finds the due times of a deadline, their windows and their names (protocol rule 23.6).

use std::ops::Range;

use flotilla_archive::Gap;
use flotilla_model::{AutomationSpec, CalendarDate, Deadline, MarkValue, Outcome, Trigger, with_dates};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

/// The most days between two due times: a week for each skipped date, and one more.
const MAX_DAYS_AHEAD: usize = 7 * 367 + 2;
const MINUTE_MS: u64 = 60_000;

pub fn zone(name: &str) -> Option<TimeZone> {
    if name == "UTC" { Some(TimeZone::UTC) } else { TimeZone::get(name).ok().filter(|zone| !zone.is_unknown()) }
}

pub(super) fn moment(ms: u64) -> Timestamp {
    Timestamp::from_millisecond(ms.cast_signed()).unwrap_or_default()
}

/// Returns a date as the record stores it, if the text is one.
pub fn date(text: &str) -> Option<String> {
    text.parse::<jiff::civil::Date>().ok().map(|date| date.to_string())
}

/// Returns the span of the day in the deadline's zone that has the time `ms`.
pub fn day_of(deadline: &Deadline, ms: u64) -> Option<Range<u64>> {
    let start = moment(ms).to_zoned_datetime(zone(&deadline.zone)?).start_of_day().ok()?;
    let end = start.tomorrow().ok()?.start_of_day().ok()?;
    Some(start.timestamp().as_millisecond().unsigned_abs()..end.timestamp().as_millisecond().unsigned_abs())
}

/// Returns the due times after `after`. A skipped hour makes one later, and a repeated hour has only its first.
pub fn due_times(deadline: &Deadline, after: u64) -> impl Iterator<Item = u64> + Send {
    let zone = zone(&deadline.zone);
    let next = move |after: u64| {
        let zone = zone.as_ref()?;
        let first = zone.to_datetime(moment(after)).date().yesterday().ok();
        let days = std::iter::successors(first, |day| day.tomorrow().ok()).take(MAX_DAYS_AHEAD);
        days.filter(|day| !deadline.skip.contains(&day.to_string())).find_map(|day| {
            let today =
                deadline.due.iter().filter(|due| due.day_of_week == day.weekday().to_sunday_zero_offset() as u8);
            let local = today.map(|due| day.at((due.from_minute / 60) as i8, (due.from_minute % 60) as i8, 0, 0));
            let times = local.filter_map(|time| zone.to_timestamp(time).ok());
            times.map(|time| time.as_millisecond().unsigned_abs()).filter(|time| *time > after).min()
        })
    };
    std::iter::successors(next(after), move |due| next(*due))
}

/// Returns the times at which an arrival counts for `due`. A change of the clocks does not let two windows overlap.
pub fn window(deadline: &Deadline, due: u64) -> Range<u64> {
    let start = due.saturating_sub(u64::from(deadline.within_hours) * 60 * MINUTE_MS);
    due_times(deadline, start).take_while(|earlier| *earlier < due).last().unwrap_or(start)..due
}

/// Returns the times at which the first new file is late for `due`, if that was missed.
///
/// They end when the next window begins. Where that is at once, as with a window of a whole day, they last for a sixth
/// of the time until the next deadline.
pub fn late_period(deadline: &Deadline, due: u64) -> Range<u64> {
    let Some(next) = due_times(deadline, due).next() else { return due..due };
    due..window(deadline, next).start.max(due + (next - due) / 6)
}

/// Returns the times at which a file is late for the deadline of a verdict, unless the verdict was `on_time`.
pub fn missed_period(verdict: Option<&MarkValue>) -> Option<Range<u64>> {
    match verdict? {
        MarkValue::Verdict { due, late_until, outcome } if *outcome != Outcome::OnTime => Some(*due..*late_until),
        _ => None,
    }
}

/// Returns the date that lies `days` before that of `due`, in the deadline's zone.
fn date_before(spec: &AutomationSpec, due: u64, days: u8) -> Option<CalendarDate> {
    let Trigger::Missing(deadline) = &spec.trigger else { return None };
    let due_date = zone(&deadline.zone)?.to_datetime(moment(due)).date();

    let date = due_date.checked_sub(i32::from(days).days()).ok()?;
    Some(CalendarDate {
        year: date.year().unsigned_abs(),
        month: date.month().unsigned_abs(),
        day: date.day().unsigned_abs(),
    })
}

/// Returns whether a matching path has the date that `due` needs. It does if the patterns have no date.
pub fn has_date_of(spec: &AutomationSpec, path: &[u8], due: u64) -> bool {
    let is_dated = spec.names.iter().any(|pattern| with_dates(pattern, |_| None).is_some());
    !is_dated || spec.path_mismatch_on(path, &|days| date_before(spec, due, days)).is_none()
}

/// Returns the patterns that have a date, as they read for `due`. The text is empty if there are none.
pub fn dated_names(spec: &AutomationSpec, due: u64) -> String {
    let names = spec.names.iter().filter_map(|pattern| with_dates(pattern, |days| date_before(spec, due, days)));
    Vec::from_iter(names).join(", ")
}

pub fn describe(gap: &Gap) -> String {
    match gap.first > gap.last {
        true => {
            format!("a restore has lost the history from {:.0} to {:.0}", moment(gap.from_time), moment(gap.until_time))
        }
        false => format!(
            "no reachable node has events {} to {}, which end at {:.0}",
            gap.first,
            gap.last,
            moment(gap.until_time)
        ),
    }
}

#[cfg(test)]
mod tests {
    use flotilla_model::AccessTime;

    use super::*;

    fn times(days: &[u8], minute: u16, skip: &[&str], after: &str) -> Vec<String> {
        let due =
            days.iter().map(|day| AccessTime { day_of_week: *day, from_minute: minute, to_minute: minute }).collect();
        let skip = skip.iter().map(ToString::to_string).collect();
        let deadline = Deadline { due, zone: "Europe/Berlin".into(), within_hours: 12, skip };
        let after = after.parse::<Timestamp>().unwrap().as_millisecond().unsigned_abs();
        due_times(&deadline, after).take(3).map(|due| moment(due).to_string()).collect()
    }

    #[test]
    fn a_skipped_hour_moves_a_deadline_later_and_a_repeated_hour_counts_once() {
        let spring = times(&[6, 0, 1], 150, &[], "2027-03-27T00:00:00Z");
        assert_eq!(spring, ["2027-03-27T01:30:00Z", "2027-03-28T01:30:00Z", "2027-03-29T00:30:00Z"]);
        let autumn = times(&[6, 0, 1], 150, &[], "2027-10-30T00:00:00Z");
        assert_eq!(autumn, ["2027-10-30T00:30:00Z", "2027-10-31T00:30:00Z", "2027-11-01T01:30:00Z"]);
    }

    #[test]
    fn windows_of_a_whole_day_do_not_overlap_when_the_clocks_change() {
        let due = (0..7).map(|day_of_week| AccessTime { day_of_week, from_minute: 360, to_minute: 360 }).collect();
        let deadline = Deadline { due, zone: "Europe/Berlin".into(), within_hours: 24, skip: Vec::new() };
        let ms = |text: &str| text.parse::<Timestamp>().unwrap().as_millisecond().unsigned_abs();
        let saturday = ms("2027-03-27T05:00:00Z");
        let sunday = ms("2027-03-28T04:00:00Z");

        assert_eq!(window(&deadline, sunday), saturday..sunday);
        assert_eq!(late_period(&deadline, sunday), sunday..ms("2027-03-28T08:00:00Z"));
    }

    #[test]
    fn a_name_has_the_date_of_the_deadlines_zone() {
        let deadline = Deadline { zone: "Europe/Berlin".into(), ..Deadline::default() };
        let names = vec!["%date%".into(), "*.xml".into(), "%date-1:DD.MM.YY%".into()];
        let spec = AutomationSpec { trigger: Trigger::Missing(deadline), names, ..AutomationSpec::default() };
        let due = "2026-12-31T23:30:00Z".parse::<Timestamp>().unwrap().as_millisecond().unsigned_abs();

        assert_eq!(dated_names(&spec, due), "2027-01-01, 31.12.26");
        assert!(has_date_of(&spec, b"/2027-01-01", due));
        assert!(!has_date_of(&spec, b"/2026-12-31", due));
    }

    #[test]
    fn holidays_and_other_weekdays_have_no_deadline() {
        let found = times(&[1, 2, 3, 4, 5], 360, &["2027-01-01"], "2026-12-30T05:00:00Z");
        assert_eq!(found, ["2026-12-31T05:00:00Z", "2027-01-04T05:00:00Z", "2027-01-05T05:00:00Z"]);
    }
}
