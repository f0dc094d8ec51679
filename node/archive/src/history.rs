//! Searches the whole history, wherever its parts are.

mod life;
mod lost;
mod past_user;
mod sources;

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_model::State;
use tokio::time::Instant;

pub use self::life::FileLife;
pub use self::past_user::PastUserError;
use self::sources::Sources;
use crate::request::{Answer, Found, Request};
use crate::{Archive, ChainedEvent, DAY_MS, EventFilter, Numbers, Search, Totals};

/// The time after which a search returns a short page, and leaves the rest of its range for the next.
const PAGE_TIME: Duration = Duration::from_secs(2);
const MAX_TOTALS: usize = 200_000;

/// The reader of a cluster's history. Each function takes the state as of which it answers.
#[derive(Clone)]
pub struct History {
    pub cluster: Arc<dyn Cluster>,
    pub archive: Option<Arc<Archive>>,
    /// The time from which no peer is waited for, and a page ends early. A silent peer's events count as missing.
    pub deadline: Option<Instant>,
}

/// One page of a search.
#[derive(Debug)]
pub struct Page {
    pub events: Vec<ChainedEvent>,
    /// The ranges that this page passed over and that may hold matching events. Any administrative events that the
    /// state retains from such a range are in `events`.
    pub missing: Vec<Gap>,
    /// Whether an archive failed to answer, so that a retry may find events of the missing ranges.
    pub is_worth_retry: bool,
    /// The numbers that are still to be searched. A page may be short or empty although some are left.
    pub rest: Numbers,
}

/// A range of events that no reachable node has. A gap that begins at event 1 is usually expired history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub first: u64,
    pub last: u64,
    /// The time of the event before the gap, or 0 if there is none.
    pub from_time: u64,
    /// The time of the event after the gap.
    pub until_time: u64,
}

#[derive(Debug, thiserror::Error)]
#[error("there are more than {MAX_TOTALS} totals: choose fewer days, or one user")]
pub struct TooManyTotals;

impl History {
    /// Returns the next page of a search. Its time and size are bounded.
    pub async fn search(&self, state: &Arc<State>, mut search: Search) -> Page {
        search.numbers = crate::run::overlap(&search.numbers, &(1..=state.last_event_number()));
        let (mut sources, mut found) = (Sources::window_first(self, state), Found::default());
        let (limit, end) = (search.limit, Instant::now() + self.cap_timeout(PAGE_TIME));
        let role_since = state.role_since(&search.filter.role);
        while !search.numbers.is_empty() && limit > 0 {
            search.limit = limit - found.events.len();
            let (through, answer) = sources.read_next(&search, Request::Events).await;
            let events = if let Some(Answer::Events(events)) = answer { events } else { Vec::new() };
            let of_this_role = events.into_iter().filter(|event| event.index >= role_since);
            let mut numbered = of_this_role.map(|event| (event.number, event));
            let full_at = numbered.find_map(|(number, event)| (!found.add(event, limit)).then_some(number));
            search.numbers = search.beyond(full_at.unwrap_or(through));
            if full_at.is_some() || Instant::now() >= end {
                break;
            }
        }
        let is_worth_retry = sources.has_failed && !sources.missing.is_empty();
        Page { events: found.events, is_worth_retry, missing: sources.missing, rest: search.numbers }
    }

    /// Like [`History::search`], but reads on until it has `search.limit` events or the range ends.
    pub async fn collect(&self, state: &Arc<State>, search: Search) -> Page {
        let mut all = self.search(state, search.clone()).await;
        while all.events.len() < search.limit && !all.rest.is_empty() {
            let next = Search { numbers: all.rest, limit: search.limit - all.events.len(), ..search.clone() };
            let page = self.search(state, next).await;
            all.events.extend(page.events);
            all.missing.extend(page.missing);
            all.is_worth_retry |= page.is_worth_retry;
            all.rest = page.rest;
        }
        all.missing.dedup();
        all
    }

    /// Returns the event with this number, unless no reachable node has it.
    pub async fn get(&self, state: &Arc<State>, number: u64) -> Option<ChainedEvent> {
        self.search(state, Search::of(number..=number)).await.events.pop()
    }

    /// Returns the number of the last event before the oldest that this node holds, or 0 if it holds the first.
    pub fn compacted_through(&self, state: &State) -> u64 {
        let first = self
            .archive
            .iter()
            .flat_map(|archive| [archive.first_queued(), archive.store.runs().first().map(|run| run.first)]);
        first.flatten().map(|first| first - 1).fold(state.events_compacted_through(), u64::min)
    }

    /// Sums up logins and transfers by day and user, and names the ranges that the sums lack.
    ///
    /// Only the filter's user, role and times count. The times are widened to whole days in UTC.
    pub async fn totals(&self, state: &Arc<State>, filter: EventFilter) -> Result<(Totals, Vec<Gap>), TooManyTotals> {
        let EventFilter { username, role, from_time, until_time, .. } = filter;
        let from_time = from_time.max(role_created_at(state, &role));
        let (from_time, until_time) =
            (from_time - from_time % DAY_MS, until_time.div_ceil(DAY_MS).saturating_mul(DAY_MS));
        let filter = EventFilter { username, role, from_time, until_time, ..EventFilter::default() };
        let mut search = Search { filter, ..Search::of(1..=state.last_event_number()) };
        let (mut sources, mut totals) = (Sources::archive_first(self, state), Totals::default());
        while !search.numbers.is_empty() {
            let (through, answer) = sources.read_next(&search, Request::Totals).await;
            if let Some(Answer::Totals(part)) = answer {
                part.0.into_iter().for_each(|(key, total)| totals.add(key, total));
            }
            if totals.0.len() > MAX_TOTALS {
                return Err(TooManyTotals);
            }
            search.numbers = search.beyond(through);
        }
        Ok((totals, [sources.missing, Gap::lost_periods(state, &search.filter)].concat()))
    }

    /// Returns `longest`, capped by the time left until the deadline.
    fn cap_timeout(&self, longest: Duration) -> Duration {
        self.deadline.map_or(longest, |deadline| deadline.saturating_duration_since(Instant::now()).min(longest))
    }
}

/// Returns the time before which a role's name may have been another role's, or 0.
fn role_created_at(state: &State, role: &str) -> u64 {
    let name = flotilla_model::Name::parse(role).ok();
    name.and_then(|name| state.record::<flotilla_model::RoleSpec>(&name)).map_or(0, |row| row.created_at)
}
