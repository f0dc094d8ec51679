//! Finds the new files with which a user has met a deadline (protocol rule 23.6).

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, EventFilter, Gap, History, Numbers, Search};
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{
    AutomationSpec, Deadline, FileEvent, FileStatus, FileVerb, Outcome, OutcomeReport, State, Trigger, User, WallTime,
    file_of, version_in,
};

use super::deadline::{dated_names, describe, due_times, has_date_of, window};
use super::setbacks::Setback;
use crate::events::file_trail::{earlier_paths, filter_for, is_failed_upload, is_own_change, last_change};

const MINUTE_MS: u64 = 60_000;
/// A file does not count if its user takes it back within this time, and nobody has fetched it.
pub const WITHDRAWAL_MS: u64 = 60_000;
/// The most arrivals that are retained for each minute. Windows begin and end at whole minutes.
const ARRIVALS_PER_MINUTE: usize = 4;
/// The most arrivals for which a withdrawal is looked for at once.
const MAX_UNSETTLED: usize = 1_000;
const EVENTS_PER_PAGE: usize = 1_000;

/// A file that has got a matching name.
#[derive(Clone, Default)]
pub struct Arrival {
    pub number: u64,
    pub at_ms: u64,
    pub path: Vec<u8>,
    /// The file's path before the rename that has brought it.
    source: Option<Vec<u8>>,
    /// Whether its upload has written only a part of the file.
    is_partial: bool,
    pub is_empty: bool,
    /// Whether the empty file has only reserved its name for an upload.
    is_placeholder: bool,
    /// The first due time after the arrival.
    next_due: u64,
    /// Whether the name has the date of the due time before the arrival, and that of the one after it.
    has_last_date: bool,
    has_next_date: bool,
}

/// An arrival that its user may still take back.
struct Unsettled {
    arrival: Arrival,
    /// The file's present path.
    path: Vec<u8>,
    is_fetched: bool,
}

/// What the history knows of one user's arrivals in a period.
pub struct Evidence<'a> {
    history: &'a History,
    state: &'a Arc<State>,
    spec: &'a AutomationSpec,
    user: &'a User,
    /// The due times of the period, and the first one after it.
    due_times: Vec<u64>,
    arrivals: Vec<Arrival>,
    unsettled: VecDeque<Unsettled>,
    /// The periods whose events may be missing, each with the cause.
    doubts: Vec<(Range<u64>, String)>,
    /// Whether a file's date is doubtful. A jump of the clock may clear it, and that is no event.
    pub has_doubtful_date: bool,
}

/// Returns the period that a verdict needs. `missed` holds the times at which a file is late for the last deadline.
pub fn period_of(deadline: &Deadline, due: u64, missed: Option<&Range<u64>>) -> Range<u64> {
    let window = window(deadline, due);
    let overlapping = missed.filter(|missed| missed.end > window.start);
    overlapping.map_or(window.start, |missed| missed.start.min(window.start))..due
}

impl<'a> Evidence<'a> {
    /// Searches the events in `numbers` whose times are in `period`.
    pub async fn gather(
        history: &'a History,
        state: &'a Arc<State>,
        spec: &'a AutomationSpec,
        user: &'a User,
        period: Range<u64>,
        numbers: Numbers,
    ) -> Evidence<'a> {
        let of_files = file_events(user, period.start..period.end + WITHDRAWAL_MS);
        // A doubt is recorded when the lease ends, which may be after the period.
        let of_doubts = EventFilter { from_time: period.start, ..filter_for(user, b"", &["file_events_in_doubt"]) };

        let mut gaps = Gap::lost_periods(state, &of_files);
        let mut found = Evidence {
            history,
            state,
            spec,
            user,
            due_times: due_times_around(spec, &period),
            arrivals: Vec::new(),
            unsettled: VecDeque::new(),
            doubts: Vec::new(),
            has_doubtful_date: false,
        };
        for filter in [of_files, of_doubts] {
            let mut search = Search { filter, limit: EVENTS_PER_PAGE, ..Search::of(numbers.clone()) };
            while !search.numbers.is_empty() {
                let page = history.search(state, search.clone()).await;
                for event in page.events.iter().filter(|event| event.index >= user.incarnation) {
                    found.add(event);
                }
                gaps.extend(page.missing);
                search.numbers = page.rest;
            }
        }

        found.settle(u64::MAX);
        found.doubt_misdated(&period).await;
        for gap in gaps {
            found.doubts.push((gap.from_time..gap.until_time.saturating_add(1), describe(&gap)));
        }
        found
    }

    fn add(&mut self, event: &ChainedEvent) {
        if let EventKind::FileEventsInDoubt { session, since, .. } = &event.fact {
            let cause = format!("node {} stopped during a session of the user (event {})", session.node, event.number);
            self.doubts.push((since.0..event.wall.0 + 1, cause));
        }
        let Some(file) = event.job_file() else { return };
        self.settle(event.wall.0);

        if brings_content(event, file) {
            self.forget_placeholder(file_of(file), event.wall.0.saturating_sub(file.elapsed_ms));
        }
        if !is_own_change(event, self.user) {
            return;
        }
        self.follow_unsettled(file);

        if self.is_arrival(event) {
            let arrival = Arrival {
                number: event.number,
                at_ms: event.wall.0,
                path: file_of(file).to_vec(),
                source: (file.verb == FileVerb::Rename).then(|| file.path.clone()),
                is_partial: event.details.contains(&Detail::Partial),
                is_empty: is_empty(event),
                ..Arrival::default()
            };
            self.unsettled.push_back(Unsettled { path: arrival.path.clone(), arrival, is_fetched: false });
        }
    }

    fn is_arrival(&self, event: &ChainedEvent) -> bool {
        let Some(file) = event.job_file() else { return false };
        let matches = self.state.mismatch(self.spec, file, &event.details).is_none();
        matches && is_own_change(event, self.user) && !self.spec.has_seen_source_of(file, false)
    }

    /// Forgets an empty file for which an upload has begun, unless its due time had passed by then.
    fn forget_placeholder(&mut self, path: &[u8], begun_ms: u64) {
        self.unsettled.retain(|unsettled| !unsettled.arrival.is_empty || unsettled.path != path);

        for arrival in self.arrivals.iter_mut().rev().take_while(|arrival| arrival.next_due > begun_ms) {
            arrival.is_placeholder |= arrival.is_empty && arrival.path == path;
        }
    }

    /// Applies a download, a removal or a rename to the arrivals that are not settled.
    fn follow_unsettled(&mut self, file: &FileEvent) {
        let spec = self.spec;

        self.unsettled.retain_mut(|unsettled| {
            // A rename may concern a folder above the file.
            let Some(below) = unsettled.path.strip_prefix(&file.path[..]) else { return true };
            let is_concerned = below.is_empty() || below.starts_with(b"/");
            if unsettled.is_fetched || !is_concerned {
                return true;
            }

            if file.verb == FileVerb::Download || file.protocol().is_job() {
                unsettled.is_fetched = true;
            } else if file.verb == FileVerb::Rename {
                unsettled.path = [&file.target, below].concat();
                return spec.path_mismatch(&unsettled.path).is_none();
            }
            unsettled.is_fetched || file.verb != FileVerb::Delete
        });
    }

    /// Lets the arrivals count that nobody has taken back until `now_ms`.
    fn settle(&mut self, now_ms: u64) {
        while let Some(oldest) = self.unsettled.front() {
            if oldest.arrival.at_ms + WITHDRAWAL_MS > now_ms && self.unsettled.len() < MAX_UNSETTLED {
                return;
            }
            let Some(Unsettled { mut arrival, path, .. }) = self.unsettled.pop_front() else { return };

            let (passed, coming) = self.due_times.split_at(self.due_times.partition_point(|due| *due <= arrival.at_ms));
            // A file is late only for a due time in the period, unless the deadline has changed since its verdict.
            arrival.has_last_date = passed.last().is_none_or(|due| has_date_of(self.spec, &path, *due));
            arrival.has_next_date = coming.first().is_some_and(|due| has_date_of(self.spec, &path, *due));
            arrival.next_due = coming.first().copied().unwrap_or(u64::MAX);

            // Old files that are sent again, appended to or renamed must not crowd out the new one.
            let kind = |one: &Arrival| (one.has_last_date, one.has_next_date, one.is_partial, one.source.is_some());
            let minute = arrival.at_ms / MINUTE_MS;
            let same_minute = self.arrivals.iter().rev().take_while(|other| other.at_ms / MINUTE_MS == minute);
            if same_minute.filter(|other| kind(other) == kind(&arrival)).count() < ARRIVALS_PER_MINUTE {
                self.arrivals.push(arrival);
            }
        }
    }

    /// Turns the arrivals whose dates may be wrong into doubts (protocol rule 25.4).
    async fn doubt_misdated(&mut self, period: &Range<u64>) {
        let first = self.arrivals.first().map_or(u64::MAX, |arrival| arrival.number);

        for setback in Setback::read_since(self.history, self.state, first).await {
            let is_misdated = |it: &mut Arrival| match &setback.behind {
                None => it.number < setback.number && WallTime(it.at_ms).is_ahead_of(setback.set_to),
                Some(behind) => {
                    let is_dated_behind = it.number > setback.number && behind.contains(&it.at_ms);
                    is_dated_behind && it.at_ms + setback.by_ms >= it.next_due
                }
            };
            let mut times = Vec::from_iter(self.arrivals.extract_if(.., is_misdated).map(|arrival| arrival.at_ms));
            times.extend(self.arrivals_while_behind(&setback, period).await);
            self.has_doubtful_date |= !times.is_empty();

            let cause =
                format!("a file's date may be wrong, because the clock was set back (event {})", setback.number);
            self.doubts.extend(times.into_iter().map(|ms| (ms..ms + 1, cause.clone())));
        }
    }

    /// Returns the true times of the files that came in `period` while the clock was behind.
    async fn arrivals_while_behind(&self, setback: &Setback, period: &Range<u64>) -> Vec<u64> {
        let Some(behind) = &setback.behind else { return Vec::new() };
        let from = behind.start.max(period.start.saturating_sub(setback.by_ms));
        let until = behind.end.min(period.end.saturating_sub(setback.by_ms));
        if from >= until {
            return Vec::new();
        }

        let mut times = Vec::new();
        let filter = file_events(self.user, from..until);
        let mut search = Search { filter, limit: EVENTS_PER_PAGE, ..Search::of(setback.number..=u64::MAX) };
        while !search.numbers.is_empty() {
            let page = self.history.search(self.state, search.clone()).await;
            let arrivals = page.events.iter().filter(|event| self.is_arrival(event));
            times.extend(arrivals.map(|event| event.wall.0 + setback.by_ms));
            times.dedup_by_key(|ms| *ms / MINUTE_MS);
            search.numbers = page.rest;
        }
        times
    }

    /// Returns the file that is late for a deadline. `missed` begins at its due time.
    pub async fn late_file(&self, missed: &Range<u64>) -> Option<&Arrival> {
        self.first_new_file(|arrival| missed.contains(&arrival.at_ms) && arrival.has_last_date).await
    }

    async fn first_new_file(&self, is_wanted: impl Fn(&Arrival) -> bool) -> Option<&Arrival> {
        for arrival in &self.arrivals {
            if is_wanted(arrival) && !arrival.is_placeholder && self.is_new(arrival).await {
                return Some(arrival);
            }
        }
        None
    }

    /// Returns whether the file has had no matching name before. The rest of a failed upload is new, but an edit is not.
    async fn is_new(&self, arrival: &Arrival) -> bool {
        if arrival.is_partial {
            let last = last_change(self.history, self.state, self.user, &arrival.path, arrival.number).await;
            let has_left_file = |event: &ChainedEvent| {
                let file = event.job_file().filter(|file| file.verb != FileVerb::Delete);
                !is_failed_upload(event) && !is_empty(event) && file.is_some_and(|file| file_of(file) == arrival.path)
            };
            return !last.as_ref().is_some_and(has_left_file);
        }

        let Some(source) = &arrival.source else { return true };
        let paths = earlier_paths(self.history, self.state, self.user, source, arrival.number).await;
        !paths.iter().any(|path| self.spec.path_mismatch(path).is_none())
    }

    /// Returns the file that meets the deadline `due`. One that was late for the last deadline does not.
    pub async fn file_for(&self, deadline: &Deadline, due: u64, missed: Option<&Range<u64>>) -> Option<&Arrival> {
        let late = match missed {
            Some(missed) => self.late_file(missed).await.map(|arrival| arrival.number),
            None => None,
        };

        let window = window(deadline, due);
        self.first_new_file(|it| window.contains(&it.at_ms) && it.has_next_date && Some(it.number) != late).await
    }

    /// Judges a deadline: `on_time` for a proven arrival, and else `unknown` or `missing`.
    pub async fn verdict(&self, deadline: &Deadline, due: u64, missed: Option<&Range<u64>>) -> OutcomeReport {
        let report = OutcomeReport { username: Some(self.user.username.clone()), due, ..OutcomeReport::default() };
        if let Some(arrival) = self.file_for(deadline, due, missed).await {
            return OutcomeReport {
                outcome: Outcome::OnTime,
                job: arrival.number,
                path: arrival.path.clone(),
                ..report
            };
        }

        let window = window(deadline, due);
        let doubt = self.doubts.iter().find(|(period, _)| period.start < window.end && window.start < period.end);
        if let Some((_, cause)) = doubt {
            return OutcomeReport { outcome: Outcome::Unknown, reason: cause.clone(), ..report };
        }

        let names = dated_names(self.spec, due);
        let reason = if names.is_empty() { names } else { format!("no new file is named {names}") };
        OutcomeReport { outcome: Outcome::Missing, reason, ..report }
    }
}

fn file_events(user: &User, times: Range<u64>) -> EventFilter {
    let kinds = ["upload", "rename", "delete", "download", "file_found"];
    EventFilter { from_time: times.start, until_time: times.end, ..filter_for(user, b"", &kinds) }
}

/// Returns the due times in `period`, and the first one after it.
fn due_times_around(spec: &AutomationSpec, period: &Range<u64>) -> Vec<u64> {
    let Trigger::Missing(deadline) = &spec.trigger else { return Vec::new() };

    let mut times = Vec::new();
    for due in due_times(deadline, period.start.saturating_sub(1)) {
        times.push(due);
        if due > period.end {
            break;
        }
    }
    times
}

/// Returns whether the event is of an upload that has brought content, has failed, or still runs.
fn brings_content(event: &ChainedEvent, file: &FileEvent) -> bool {
    match event.fact {
        EventKind::FileFound { .. } => file.status != FileStatus::Ok,
        _ => is_failed_upload(event) || (file.verb, file.status) == (FileVerb::Upload, FileStatus::Ok) && file.size > 0,
    }
}

fn is_empty(event: &ChainedEvent) -> bool {
    version_in(&event.details).is_some_and(|version| version.size == 0)
}
