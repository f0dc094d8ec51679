//! Finds the due times of a deadline, and judges them from the history (protocol rule 23.6).

use std::ops::Range;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, EventFilter, Gap, History, Numbers, Search};
use flotilla_model::event::EventKind;
use flotilla_model::{AutomationSpec, Deadline, Outcome, OutcomeReport, State, User, file_of};
use jiff::Timestamp;
use jiff::tz::TimeZone;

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

/// Returns the times at which an arrival counts for `due`.
pub fn window(deadline: &Deadline, due: u64) -> Range<u64> {
    due.saturating_sub(u64::from(deadline.within_hours) * 60 * MINUTE_MS)..due
}

/// What the history knows of one user's arrivals in a period.
#[derive(Default)]
pub struct Evidence {
    /// The first matching event of each minute. Windows begin and end at whole minutes.
    arrivals: Vec<ChainedEvent>,
    /// The periods whose events may be missing, each with the cause.
    doubts: Vec<(Range<u64>, String)>,
}

impl Evidence {
    /// Searches the events in `numbers` whose times are in `period`.
    pub async fn gather(
        history: &History,
        state: &Arc<State>,
        (spec, user): (&AutomationSpec, &User),
        (period, numbers): (Range<u64>, Numbers),
    ) -> Evidence {
        let of = |kinds: &[&str], until_time| EventFilter {
            username: user.username.to_string(),
            kinds: kinds.iter().map(ToString::to_string).collect(),
            from_time: period.start,
            until_time,
            ..EventFilter::default()
        };
        let (mut found, filter) = (Evidence::default(), of(&["upload", "rename"], period.end));
        let mut gaps = Gap::lost_periods(state, &filter);
        // A doubt is recorded when the lease ends, which may be after the period.
        for filter in [filter, of(&["file_events_in_doubt"], 0)] {
            let mut search = Search { filter, limit: 1_000, ..Search::of(numbers.clone()) };
            while !search.numbers.is_empty() {
                let page = history.search(state, search.clone()).await;
                page.events.into_iter().for_each(|event| found.add(spec, user, event));
                gaps.extend(page.missing);
                search.numbers = page.rest;
            }
        }
        let doubt = |gap: &Gap| (gap.from_time..gap.until_time.saturating_add(1), describe(gap));
        found.doubts.extend(gaps.iter().map(doubt));
        found
    }

    fn add(&mut self, spec: &AutomationSpec, user: &User, event: ChainedEvent) {
        let is_new_minute = self.arrivals.last().is_none_or(|last| last.wall.0 / MINUTE_MS != event.wall.0 / MINUTE_MS);
        match &event.fact {
            _ if event.index < user.incarnation => {}
            EventKind::File(file) if is_new_minute && spec.mismatch(file, &event.details, Some(user)).is_none() => {
                self.arrivals.push(event);
            }
            EventKind::FileEventsInDoubt { session, since, .. } => {
                let cause =
                    format!("node {} stopped during a session of the user (event {})", session.node, event.number);
                self.doubts.push((since.0..event.wall.0 + 1, cause));
            }
            _ => {}
        }
    }

    /// Judges a window: `on_time` for a proven arrival, and else `unknown` or `missing`.
    pub fn verdict(&self, user: &User, window: Range<u64>) -> OutcomeReport {
        let report =
            OutcomeReport { username: Some(user.username.clone()), due: window.end, ..OutcomeReport::default() };
        if let Some(event) = self.arrivals.iter().find(|event| window.contains(&event.wall.0)) {
            let path = event.file().map(file_of).unwrap_or_default().to_vec();
            return OutcomeReport { outcome: Outcome::OnTime, job: event.number, path, ..report };
        }
        match self.doubts.iter().find(|(period, _)| period.start < window.end && window.start < period.end) {
            Some((_, cause)) => OutcomeReport { outcome: Outcome::Unknown, reason: cause.clone(), ..report },
            None => OutcomeReport { outcome: Outcome::Missing, ..report },
        }
    }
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
    fn holidays_and_other_weekdays_have_no_deadline() {
        let found = times(&[1, 2, 3, 4, 5], 360, &["2027-01-01"], "2026-12-30T05:00:00Z");
        assert_eq!(found, ["2026-12-31T05:00:00Z", "2027-01-04T05:00:00Z", "2027-01-05T05:00:00Z"]);
    }
}
