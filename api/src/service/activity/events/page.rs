//! Reads one page of events.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{History, Search};
use flotilla_model::{LogIndex, State};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

use super::gaps::GapPolicy;
use super::view::Viewer;
use super::{EventCursor, EventSearch, EventView, MAX_PARTIAL_BYTES, MissingEvents, Position};
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{Caller, Service};

/// The size at which a page that may not be short fails.
const MAX_FULL_BYTES: usize = 32 << 20;
const MAX_READ_TIME: Duration = Duration::from_secs(30);

/// The options of a page. `ListEventsRequest` describes them.
#[derive(Default)]
pub struct PageOptions {
    pub limit: usize,
    pub newest_first: bool,
    pub before: u64,
    pub allow_short_page: bool,
    pub allow_missing: bool,
    pub with_proof: bool,
    pub with_groups: bool,
    /// Reads what this node knows, without a quorum.
    pub stale: bool,
}

/// A page of the history.
#[derive(Default, Serialize, JsonSchema)]
pub struct EventPage {
    pub events: Vec<EventView>,
    /// The token for the next page. With `newest_first`, it resumes after `last`.
    pub resume_token: String,
    /// Events up to this number are no longer kept.
    pub compacted_through: u64,
    /// The number of the newest event.
    pub last: u64,
    /// The ranges that this page passed over and that may hold matching events. The next page may repeat one.
    pub missing: Vec<MissingEvents>,
    /// Whether events are left to be searched.
    pub more: bool,
    /// The value of `before` for the next page, if `newest_first` and `more` are set.
    pub next_before: u64,
}

impl Service {
    /// Returns a page, with the log index as of which it was read.
    pub async fn events(
        &self,
        caller: &Caller,
        from: EventCursor,
        search: EventSearch,
        options: PageOptions,
    ) -> Result<(LogIndex, EventPage), ApiError> {
        let mut filter = caller.event_filter(search.clone(), from.changes_only)?;
        let PageOptions { limit, newest_first, before, .. } = options;
        if before != 0 && !newest_first {
            return Err(ApiError::field("before", "it needs newest_first"));
        }
        let gaps = match from.position {
            _ if options.allow_missing => GapPolicy::Report,
            Position::Beginning if newest_first => GapPolicy::Report,
            Position::Beginning if limit > 0 => GapPolicy::Skip,
            _ => GapPolicy::Refuse,
        };
        let state = self.state(options.stale).await?;
        let read = async {
            self.select_links(caller, &state, &search.link, &mut filter).await?;
            if options.with_groups && !filter.username.is_empty() {
                filter.newer.groups.extend(self.past_groups(&state, &filter.username).await);
            }
            let end = state.last_event_number().min(before.checked_sub(1).unwrap_or(u64::MAX));
            let numbers = self.start_of(&state, &from, gaps).await? + 1..=end;
            let mut search = Search { filter, numbers: numbers.clone(), newest_first, limit };
            let mut page = self.fill_page(&state, &mut search, gaps, &options).await?;
            page.missing.extend(MissingEvents::lost_periods(&state, &search.filter, &numbers, &search.numbers));
            self.finish_page(&state, &search, page).await
        };
        Ok((state.applied_index(), in_time(read).await??))
    }

    /// Returns a reader that waits for peers for half of the request's remaining time. The other half is left to answer
    /// with this node's events.
    pub(in crate::service) fn bounded_history(&self) -> History {
        let wait = request_context::cap_timeout(2 * MAX_READ_TIME) / 2;
        History { deadline: Some(Instant::now() + wait), ..self.history.clone() }
    }

    /// Reads the page's events and gaps, and leaves the rest of the range in `search`.
    async fn fill_page(
        &self,
        state: &Arc<State>,
        search: &mut Search,
        gaps: GapPolicy,
        options: &PageOptions,
    ) -> Result<EventPage, ApiError> {
        let viewer = Viewer::new(state, &search.filter, options.with_proof);
        let (mut page, mut bytes) = (EventPage::default(), 0);
        while search.limit > 0 && !search.numbers.is_empty() {
            let part = self.read_events(state, search, gaps).await?;
            page.missing.extend(MissingEvents::of(part.missing));
            page.missing.dedup();
            for event in part.events.iter().map(|event| viewer.show(event)) {
                bytes += event.size();
                if options.allow_short_page && bytes > MAX_PARTIAL_BYTES && !page.events.is_empty() {
                    let (first, last) = search.numbers.clone().into_inner();
                    search.numbers = if search.newest_first { first..=event.number } else { event.number..=last };
                    return Ok(page);
                }
                if bytes > MAX_FULL_BYTES {
                    return Err(page_too_large());
                }
                page.events.push(event);
            }
            (search.numbers, search.limit) = (part.rest, options.limit - page.events.len());
            if options.allow_short_page {
                break;
            }
        }
        Ok(page)
    }

    /// Adds the page's place in the history. `rest` is what is left of its search.
    async fn finish_page(&self, state: &Arc<State>, rest: &Search, page: EventPage) -> Result<EventPage, ApiError> {
        let (last, more) = (state.last_event_number(), !rest.numbers.is_empty());
        // The token passes the events that did not match, so that it survives their expiry.
        let (number, hash) = if more && !rest.newest_first {
            let number = rest.numbers.start() - 1;
            let lost = || ApiError::new(Code::Unavailable, format!("event {number} cannot be read at the moment"));
            (number, self.event_hash(state, number).await.ok_or_else(lost)?)
        } else if rest.filter.changes_only {
            state.last_change_through(last)
        } else {
            (last, state.last_event_hash())
        };
        let resume_token = Viewer::new(state, &rest.filter, false).token(number, hash).to_string();
        // Peers may reach further back than this node.
        let compacted_through =
            page.missing.iter().find(|gap| gap.first == 1).map(|gap| gap.last).unwrap_or_else(|| {
                let of_changes = rest.filter.changes_only.then(|| state.changes_compacted_through());
                let seen = page.events.iter().map(|event| event.number - 1);
                seen.chain(of_changes).fold(self.history.compacted_through(state), u64::min)
            });
        let next_before = if more && rest.newest_first { rest.numbers.end() + 1 } else { 0 };
        Ok(EventPage { resume_token, compacted_through, last, more, next_before, ..page })
    }
}

pub(crate) fn page_too_large() -> ApiError {
    ApiError::new(Code::TooLarge, "the page is too large: ask for fewer events, or set allow_short_page")
}

/// Runs a read of the history until the request's deadline.
pub(super) async fn in_time<T>(read: impl Future<Output = T>) -> Result<T, ApiError> {
    let text = "the search takes too long: narrow its times, or set allow_short_page for a page of events";
    let outcome = tokio::time::timeout(request_context::cap_timeout(MAX_READ_TIME), read).await;
    outcome.map_err(|_| ApiError::new(Code::TooLarge, text))
}
