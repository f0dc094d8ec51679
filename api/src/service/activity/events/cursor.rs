//! Finds the event after which a client starts reading.

use std::sync::Arc;

use flotilla_archive::{EventFilter, Gap, Search};
use flotilla_model::{EventsError, LogIndex, State};

use super::gaps::{GapPolicy, compacted};
use super::token::{CHANGES, ResumeToken};
use crate::error::ApiError;
use crate::service::Service;

/// The part of the history that a client reads.
pub struct EventCursor {
    pub changes_only: bool,
    pub position: Position,
}

pub enum Position {
    /// Starts at the oldest retained event.
    Beginning,
    /// Starts after the newest event, so only future events are read.
    Now,
    /// Starts after the event with this number.
    Number(u64),
    /// Starts after the events of this log entry.
    Index(LogIndex),
    Token(ResumeToken),
}

impl EventCursor {
    /// Parses a request's starting point. A whole token overrides the numbers, so that a stream can reconnect with its
    /// first request. The literal token `changes` selects the administrative changes, by default from the beginning.
    pub(crate) fn of(
        token: &str,
        since: Option<u64>,
        after_index: Option<LogIndex>,
        otherwise: Position,
    ) -> Result<EventCursor, ApiError> {
        let changes_only = token == CHANGES;
        if !token.is_empty() && !changes_only {
            let token = ResumeToken::parse(token)?;
            return Ok(EventCursor { changes_only: token.changes_only, position: Position::Token(token) });
        }
        let position = match (since, after_index) {
            (Some(1..), Some(_)) => return Err(ApiError::field("after_index", "give either this or since")),
            (_, Some(index)) => Position::Index(index),
            (Some(number @ 1..), None) => Position::Number(number),
            (None, None) if !changes_only => otherwise,
            _ => Position::Beginning,
        };
        Ok(EventCursor { changes_only, position })
    }
}

impl Service {
    /// Returns the number of the event after which the cursor starts.
    pub(super) async fn start_of(
        &self,
        state: &Arc<State>,
        from: &EventCursor,
        gaps: GapPolicy,
    ) -> Result<u64, ApiError> {
        let last = state.last_event_number();
        let number = match &from.position {
            Position::Beginning if gaps == GapPolicy::Refuse => {
                self.gap_after(state, 0, from.changes_only).await?.map_or(0, |gap| gap.last)
            }
            Position::Beginning => 0,
            Position::Now => last,
            Position::Number(number) => *number,
            Position::Index(index) => self.last_event_at(state, *index).await?,
            #[cfg(feature = "planted-bugs")]
            Position::Token(token) if flotilla_model::planted::is("feed-duplicate") => {
                self.check_token(state, token).await?;
                token.number.saturating_sub(1).max(self.history.compacted_through(state))
            }
            Position::Token(token) => {
                if !self.check_token(state, token).await?
                    && gaps == GapPolicy::Refuse
                    && let Some(gap) = self.gap_after(state, token.number.min(last), from.changes_only).await?
                {
                    return Err(compacted(&gap, from.changes_only));
                }
                token.number
            }
        };
        if number > last {
            return Err(ApiError::invalid(EventsError::Ahead { number, last }.to_string()));
        }
        Ok(number)
    }

    /// Returns the gap that holds the event after `number`, if there is one.
    async fn gap_after(&self, state: &Arc<State>, number: u64, changes_only: bool) -> Result<Option<Gap>, ApiError> {
        let filter = EventFilter { changes_only, ..EventFilter::default() };
        let search = Search { filter, ..Search::of(number + 1..=number + 1) };
        Ok(self.read_events(state, &search, GapPolicy::Skip).await?.missing.pop())
    }

    /// Returns the number of the last event that a state at `index` had, by binary search.
    async fn last_event_at(&self, state: &Arc<State>, index: LogIndex) -> Result<u64, ApiError> {
        if index > state.applied_index() {
            let why = format!("entry {index} has not happened, the last one is {}", state.applied_index());
            return Err(ApiError::field("after_index", why));
        }
        // The event `high` is after the index. The event `low` is not, or else it ends the gap `unknown`.
        let (mut low, mut high, mut unknown) = (0, state.last_event_number() + 1, None);
        // The first probe keeps the search for a recent index within the window.
        let mut probe = state.events_compacted_through() + 1;
        while low + 1 < high {
            let page = self.read_events(state, &Search::of(probe..=probe), GapPolicy::Skip).await?;
            match page.missing.first() {
                // The answer may lie before the gap, so the event there is probed first.
                Some(gap) if gap.first > low + 1 => {
                    probe = gap.first - 1;
                    continue;
                }
                Some(gap) => (low, unknown) = (gap.last, Some(*gap)),
                None if page.events.iter().any(|event| event.index <= index) => (low, unknown) = (probe, None),
                None => high = probe,
            }
            probe = low.midpoint(high);
        }
        unknown.map_or(Ok(low), |gap| Err(compacted(&gap, false)))
    }
}
