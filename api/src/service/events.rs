//! Reads the cluster's event history as pages or streams. A client can resume reading on any node.
//!
//! A client gets either all events or only the administrative changes, which are retained longer.

mod log;

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;

use flotilla_model::{Event, EventsError, FieldChange, State};
use futures::Stream;

use super::identity::split_actor;
use super::{Caller, Service};
use crate::access::Verb;
use crate::error::{ApiError, Code};
pub use flotilla_archive::EventFilter;
use flotilla_archive::text::EventText;

/// The maximum number of events that a stream reads from the state at once.
const BATCH: usize = 256;

/// Selects which events of the cluster's event history to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventScope {
    /// All retained events, without gaps.
    All,
    /// Only administrative changes. They are retained separately, so a flood of logins does not push them out.
    Changes,
}

impl EventScope {
    /// Returns up to `max_events` events in this scope whose sequence numbers are greater than `number`.
    fn after(self, state: &State, number: u64, max_events: usize) -> Result<Vec<Arc<Event>>, EventsError> {
        self.matching(state, number, &EventFilter::default(), max_events)
    }

    fn matching(
        self,
        state: &State,
        number: u64,
        search: &EventFilter,
        max_events: usize,
    ) -> Result<Vec<Arc<Event>>, EventsError> {
        Ok(match self {
            EventScope::All => {
                state.events_after(number)?.filter(|event| search.matches(event)).take(max_events).cloned().collect()
            }
            EventScope::Changes => {
                state.changes_after(number)?.filter(|event| search.matches(event)).take(max_events).cloned().collect()
            }
        })
    }

    fn compacted_through(self, state: &State) -> u64 {
        match self {
            EventScope::All => state.events_compacted_through(),
            EventScope::Changes => state.changes_compacted_through(),
        }
    }
}

/// The prefix of resume tokens that read only administrative changes. The prefix alone is also a valid token, which
/// starts at the oldest retained change.
const CHANGES: &str = "changes";

/// A position in the history: the cluster id, and the number and hash of the last event read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeToken {
    scope: EventScope,
    cluster: String,
    number: u64,
    hash: [u8; 32],
}

impl std::fmt::Display for ResumeToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.scope == EventScope::Changes {
            write!(f, "{CHANGES}:")?;
        }
        write!(f, "{}.{}.{}", self.cluster, self.number, hex::encode(self.hash))
    }
}

impl ResumeToken {
    pub fn parse(text: &str) -> Result<ResumeToken, ApiError> {
        let bad = || ApiError::field("resume_token", "expected CLUSTER_ID.NUMBER.HASH");
        let (scope, text) = match text.strip_prefix(CHANGES).and_then(|rest| rest.strip_prefix(':')) {
            Some(rest) => (EventScope::Changes, rest),
            None => (EventScope::All, text),
        };
        let mut parts = text.rsplitn(3, '.');
        let (Some(hash), Some(number), Some(cluster)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(bad());
        };
        let hash = hex::FromHex::from_hex(hash).map_err(|_| bad())?;
        let number = number.parse().map_err(|_| bad())?;
        Ok(ResumeToken { scope, cluster: cluster.to_owned(), number, hash })
    }

    /// Builds the resume token for a client that has read all events up to and including the sequence number `number`.
    fn at(state: &State, scope: EventScope, number: u64) -> Option<ResumeToken> {
        let (number, hash) = match scope {
            EventScope::All => (number, state.event_hash(number)?),
            EventScope::Changes => state.last_change_through(number),
        };
        Some(ResumeToken { scope, cluster: cluster_id(state), number, hash })
    }

    /// Returns the sequence number of the event after which this token resumes. Fails if the token's cluster id or
    /// event hash does not match the event history in `state`.
    fn number_in(&self, state: &State) -> Result<u64, ApiError> {
        if self.cluster != cluster_id(state) {
            let text = format!("the resume token is from cluster {}, this is {}", self.cluster, cluster_id(state));
            return Err(ApiError { field: Some("resume_token".into()), ..ApiError::new(Code::Conflict, text) });
        }
        self.scope.after(state, self.number, 0)?;
        if ResumeToken::at(state, self.scope, self.number).is_none_or(|token| token != *self) {
            let text = format!("event {} differs here: the resume token is from another history", self.number);
            return Err(ApiError { field: Some("resume_token".into()), ..ApiError::new(Code::Conflict, text) });
        }
        Ok(self.number)
    }
}

impl From<EventsError> for ApiError {
    fn from(error: EventsError) -> Self {
        let code = match error {
            EventsError::Compacted { .. } | EventsError::ChangesCompacted { .. } => Code::Compacted,
            EventsError::Ahead { .. } => Code::Invalid,
        };
        let compacted_through = match error {
            EventsError::Compacted { through } | EventsError::ChangesCompacted { through } => NonZeroU64::new(through),
            EventsError::Ahead { .. } => None,
        };
        ApiError { compacted_through, ..ApiError::new(code, error.to_string()) }
    }
}

fn cluster_id(state: &State) -> String {
    state.settings().map(|settings| settings.cluster_id.clone()).unwrap_or_default()
}

/// The position at which a client starts reading the cluster's event history.
#[derive(Clone, Debug)]
pub enum EventCursor {
    /// Starts after the event with this sequence number.
    Number(u64),
    /// Starts at the oldest retained event.
    Beginning,
    /// Starts after the newest event, so only future events are read.
    Now,
    /// Reads only administrative changes, starting after this event number. 0 starts at the oldest retained change.
    Changes(u64),
    Token(ResumeToken),
}

impl EventCursor {
    /// Parses a request's resume token into a cursor. An empty `token` gives the cursor `otherwise`. The literal token
    /// `changes` selects only the administrative changes whose sequence numbers are greater than `number`.
    pub(crate) fn of(token: &str, number: Option<u64>, otherwise: EventCursor) -> Result<EventCursor, ApiError> {
        match token {
            "" => Ok(otherwise),
            CHANGES => Ok(EventCursor::Changes(number.unwrap_or_default())),
            token => ResumeToken::parse(token).map(EventCursor::Token),
        }
    }

    fn scope(&self) -> EventScope {
        match self {
            EventCursor::Number(_) | EventCursor::Beginning | EventCursor::Now => EventScope::All,
            EventCursor::Changes(_) => EventScope::Changes,
            EventCursor::Token(token) => token.scope,
        }
    }
}

/// A page of the cluster's event history.
pub struct EventPage {
    pub events: Vec<EventView>,
    /// The token for the next page.
    pub resume_token: String,
    pub compacted_through: u64,
    pub last: u64,
    pub log_index: u64,
}

impl Service {
    pub async fn events(
        &self,
        caller: &Caller,
        from: EventCursor,
        search: &EventFilter,
        limit: usize,
    ) -> Result<EventPage, ApiError> {
        caller.authorize(Verb::ReadEvents)?;
        let state = self.state(false).await?;
        let scope = from.scope();
        let after = start(&state, from)?;
        let events = scope.matching(&state, after, search, limit)?;
        let events: Vec<EventView> = events.iter().map(|event| EventView::of(&state, scope, event)).collect();
        // Advance past events that did not match, so that the token survives their compaction.
        let is_all = events.len() < limit && scope == EventScope::All;
        let at = if is_all { state.last_event_number() } else { events.last().map_or(after, |event| event.number) };
        Ok(EventPage {
            resume_token: ResumeToken::at(&state, scope, at).map(|token| token.to_string()).unwrap_or_default(),
            compacted_through: scope.compacted_through(&state),
            last: state.last_event_number(),
            log_index: state.applied_index(),
            events,
        })
    }

    /// Streams past events and then new ones. Ends with an error if unsent events are compacted or the caller loses its
    /// permission.
    pub async fn watch_events(
        self: Arc<Self>,
        caller: Caller,
        from: EventCursor,
        search: EventFilter,
    ) -> Result<impl Stream<Item = Result<EventView, ApiError>> + Send + use<>, ApiError> {
        caller.authorize(Verb::ReadEvents)?;
        // The barrier ensures that all events acknowledged before the call are seen.
        let state = self.state(false).await?;
        let scope = from.scope();
        let after = start(&state, from)?;
        // Fail before the stream starts, or the client would reconnect forever.
        scope.after(&state, after, 0)?;
        let applied = self.cluster.applied();
        let ready = Vec::new().into_iter();
        let follow = EventFollower { service: self, caller, applied, scope, search, after, ready, failed: false };
        Ok(futures::stream::unfold(follow, EventFollower::next))
    }
}

fn start(state: &State, from: EventCursor) -> Result<u64, ApiError> {
    match from {
        EventCursor::Number(number) => Ok(number),
        EventCursor::Beginning => Ok(state.events_compacted_through()),
        EventCursor::Now => Ok(state.last_event_number()),
        EventCursor::Changes(0) => Ok(state.changes_compacted_through()),
        EventCursor::Changes(number) => Ok(number),
        #[cfg(feature = "planted-bugs")]
        EventCursor::Token(token) if flotilla_model::planted::is("feed-duplicate") => {
            Ok(token.number_in(state)?.saturating_sub(1).max(state.events_compacted_through()))
        }
        EventCursor::Token(token) => token.number_in(state),
    }
}

struct EventFollower {
    service: Arc<Service>,
    caller: Caller,
    applied: tokio::sync::watch::Receiver<u64>,
    scope: EventScope,
    search: EventFilter,
    after: u64,
    ready: std::vec::IntoIter<EventView>,
    failed: bool,
}

impl EventFollower {
    async fn next(mut self) -> Option<(Result<EventView, ApiError>, EventFollower)> {
        loop {
            if self.failed {
                return None;
            }
            if let Some(event) = self.ready.next() {
                self.after = event.number;
                return Some((Ok(event), self));
            }
            self.applied.borrow_and_update();
            match self.read() {
                Err(error) => {
                    self.failed = true;
                    return Some((Err(error), self));
                }
                Ok(true) => {}
                Ok(false) => self.applied.changed().await.ok()?,
            }
        }
    }

    /// Fills the stream's buffer with the next events that match its filter. Returns whether any were found.
    fn read(&mut self) -> Result<bool, ApiError> {
        self.caller = self.service.reauthorize(&self.caller, Verb::ReadEvents)?;
        let state = self.service.local_state();
        let events = self.scope.matching(&state, self.after, &self.search, BATCH)?;
        let events: Vec<EventView> = events.iter().map(|event| EventView::of(&state, self.scope, event)).collect();
        if events.is_empty() {
            // No new event matches. Do not scan them again.
            self.after = self.after.max(state.last_event_number());
        }
        self.ready = events.into_iter();
        Ok(!self.ready.as_slice().is_empty())
    }
}

/// An event as returned to callers.
#[derive(Clone, Debug)]
pub struct EventView {
    pub number: u64,
    pub log_index: u64,
    pub timestamp: u64,
    pub kind: String,
    pub actor: String,
    pub source: String,
    pub object_type: &'static str,
    pub object_name: String,
    pub changes: Vec<FieldChange>,
    pub details: BTreeMap<&'static str, String>,
    pub hash: [u8; 32],
    pub resume_token: String,
}

impl EventView {
    fn of(state: &State, scope: EventScope, event: &Event) -> EventView {
        let (actor, source) = split_actor(&event.actor);
        let token = ResumeToken { scope, cluster: cluster_id(state), number: event.number, hash: event.hash };
        let event_text = EventText::of(event);
        EventView {
            number: event.number,
            log_index: event.index,
            timestamp: event.wall.0,
            kind: event_text.kind,
            actor: actor.to_owned(),
            source: source.to_owned(),
            object_type: event_text.object_type,
            object_name: event_text.object_name,
            changes: event_text.changes,
            details: event_text.details.into_iter().collect(),
            hash: event.hash,
            resume_token: token.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resume_token_reads_as_it_was_written_and_nothing_else_reads() {
        for scope in [EventScope::All, EventScope::Changes] {
            let token = ResumeToken { scope, cluster: "a.b".into(), number: 7, hash: [0xab; 32] };
            assert_eq!(ResumeToken::parse(&token.to_string()).expect("reads"), token);
        }
        for bad in ["", "a", "a.1", "a.x.00", &format!("a.1.{}", "z".repeat(64)), &format!("a.1.{}", "é".repeat(32))] {
            assert!(ResumeToken::parse(bad).is_err(), "{bad}");
        }
    }
}
