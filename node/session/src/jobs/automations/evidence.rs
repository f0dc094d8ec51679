//! Finds the new files with which a user has met a deadline (protocol rule 23.6).

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, EventFilter, Gap, History, Numbers, Search};
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{
    AutomationSpec, Deadline, FileEvent, FileVerb, Outcome, OutcomeReport, State, User, WallTime, file_of, version_in,
};

use super::deadline::{describe, window};
use crate::events::file_trail::{earlier_paths, is_failed_upload, is_own_change, last_change};

const MINUTE_MS: u64 = 60_000;
/// A file does not count if its user takes it back within this time, and nobody has fetched it.
pub const WITHDRAWAL_MS: u64 = 60_000;
/// The most arrivals that are retained for each minute. Windows begin and end at whole minutes.
const ARRIVALS_PER_MINUTE: usize = 4;
/// The most arrivals for which a withdrawal is looked for at once.
const MAX_UNSETTLED: usize = 1_000;
const EVENTS_PER_PAGE: usize = 1_000;

/// A file that has got a matching name.
#[derive(Clone)]
pub struct Arrival {
    pub number: u64,
    pub at_ms: u64,
    pub path: Vec<u8>,
    /// The file's path before the rename that has brought it.
    source: Option<Vec<u8>>,
    /// Whether its upload has written only a part of the file.
    is_partial: bool,
}

/// An arrival that its user may still take back.
struct Unsettled {
    arrival: Arrival,
    /// The file's present path.
    path: Vec<u8>,
    is_fetched: bool,
    is_empty: bool,
}

/// What the history knows of one user's arrivals in a period.
pub struct Evidence<'a> {
    history: &'a History,
    state: &'a Arc<State>,
    spec: &'a AutomationSpec,
    user: &'a User,
    arrivals: Vec<Arrival>,
    unsettled: VecDeque<Unsettled>,
    /// The periods whose events may be missing, each with the cause.
    doubts: Vec<(Range<u64>, String)>,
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
        let filter_for = |kinds: &[&str], until_time| EventFilter {
            username: user.username.to_string(),
            kinds: kinds.iter().map(ToString::to_string).collect(),
            from_time: period.start,
            until_time,
            ..EventFilter::default()
        };
        let of_files =
            filter_for(&["upload", "rename", "delete", "download", "file_found"], period.end + WITHDRAWAL_MS);
        // A doubt is recorded when the lease ends, which may be after the period.
        let of_doubts = filter_for(&["file_events_in_doubt"], 0);

        let mut gaps = Gap::lost_periods(state, &of_files);
        let mut found = Evidence {
            history,
            state,
            spec,
            user,
            arrivals: Vec::new(),
            unsettled: VecDeque::new(),
            doubts: Vec::new(),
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
        found.forget_misdated().await;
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

        if is_failed_upload(event) {
            // The empty file has only reserved its name.
            self.unsettled.retain(|unsettled| !unsettled.is_empty || unsettled.path != file.path);
        }
        if !is_own_change(event, self.user) {
            return;
        }
        self.follow_unsettled(file);

        let matches = self.state.mismatch(self.spec, file, &event.details).is_none();
        if matches && !self.spec.has_seen_source_of(file, false) {
            let path = file_of(file).to_vec();
            let source = (file.verb == FileVerb::Rename).then(|| file.path.clone());
            let is_partial = event.details.contains(&Detail::Partial);
            let arrival = Arrival { number: event.number, at_ms: event.wall.0, path: path.clone(), source, is_partial };
            self.unsettled.push_back(Unsettled { arrival, path, is_fetched: false, is_empty: is_empty(event) });
        }
    }

    /// Applies a download, a removal or a rename to the arrivals that are not settled.
    fn follow_unsettled(&mut self, file: &FileEvent) {
        let spec = self.spec;
        let level = self.state.feature_level();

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
                return spec.path_mismatch(&unsettled.path, level).is_none();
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
            let Some(Unsettled { arrival, .. }) = self.unsettled.pop_front() else { return };

            let minute = arrival.at_ms / MINUTE_MS;
            let same_minute = self.arrivals.iter().rev().take_while(|other| other.at_ms / MINUTE_MS == minute);
            if same_minute.count() < ARRIVALS_PER_MINUTE {
                self.arrivals.push(arrival);
            }
        }
    }

    /// Forgets the arrivals that a clock has dated ahead, before it was set back.
    async fn forget_misdated(&mut self) {
        let Some(first) = self.arrivals.first() else { return };
        let filter = EventFilter { kinds: vec!["clock_set_back".into()], ..EventFilter::default() };
        let numbers = first.number..=self.state.last_event_number();
        let search = Search { filter, limit: EVENTS_PER_PAGE, ..Search::of(numbers) };

        for setback in self.history.collect(self.state, search).await.events {
            let is_misdated = |it: &Arrival| it.number < setback.number && WallTime(it.at_ms).is_ahead_of(setback.wall);
            self.arrivals.retain(|arrival| !is_misdated(arrival));
        }
    }

    /// Returns the first new file of a period, apart from that of the event `used`.
    pub async fn first_new_file(&self, period: &Range<u64>, used: Option<u64>) -> Option<&Arrival> {
        for arrival in &self.arrivals {
            if period.contains(&arrival.at_ms) && Some(arrival.number) != used && self.is_new(arrival).await {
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
        !paths.iter().any(|path| self.spec.path_mismatch(path, self.state.feature_level()).is_none())
    }

    /// Returns the file that meets the deadline `due`. One that was late for the last deadline does not.
    pub async fn file_for(&self, deadline: &Deadline, due: u64, missed: Option<&Range<u64>>) -> Option<&Arrival> {
        let late = match missed {
            Some(missed) => self.first_new_file(missed, None).await,
            None => None,
        };
        self.first_new_file(&window(deadline, due), late.map(|arrival| arrival.number)).await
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
        match self.doubts.iter().find(|(period, _)| period.start < window.end && window.start < period.end) {
            Some((_, cause)) => OutcomeReport { outcome: Outcome::Unknown, reason: cause.clone(), ..report },
            None => OutcomeReport { outcome: Outcome::Missing, ..report },
        }
    }
}

fn is_empty(event: &ChainedEvent) -> bool {
    version_in(&event.details).is_some_and(|version| version.size == 0)
}
