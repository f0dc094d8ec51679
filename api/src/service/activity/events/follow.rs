//! Streams past events and then new ones. At the end of the history, a stream reads only the state's window.

use std::sync::Arc;

use flotilla_archive::Search;
use futures::Stream;

use super::gaps::GapPolicy;
use super::view::Viewer;
use super::{BATCH, EventCursor, EventSearch, EventView};
use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{Caller, Service};

impl Service {
    /// Starts a stream. It ends with an error at a gap, or when the caller loses its permission.
    pub(crate) async fn watch_events(
        self: Arc<Self>,
        caller: Caller,
        from: EventCursor,
        search: EventSearch,
    ) -> Result<impl Stream<Item = Result<EventView, ApiError>> + Send + use<>, ApiError> {
        let mut filter = caller.event_filter(search.clone(), from.changes_only)?;
        // The barrier ensures that all events acknowledged before the call are seen.
        let state = self.state(false).await?;
        self.select_links(&caller, &state, &search.link, &mut filter).await?;
        let after = self.start_of(&state, &from, GapPolicy::Refuse).await?;
        let search = Search { filter, limit: BATCH, ..Search::of(after + 1..=u64::MAX) };
        let applied = self.cluster.applied();
        let mut follower = Follower { service: self, caller, applied, search, ready: Default::default() };
        // Fail before the stream starts, or the client would reconnect forever.
        follower.read().await?;
        Ok(futures::stream::try_unfold(follower, Follower::next))
    }
}

struct Follower {
    service: Arc<Service>,
    caller: Caller,
    applied: tokio::sync::watch::Receiver<u64>,
    /// The search for the events after `ready`.
    search: Search,
    ready: std::vec::IntoIter<EventView>,
}

impl Follower {
    async fn next(mut self) -> Result<Option<(EventView, Follower)>, ApiError> {
        loop {
            if let Some(event) = self.ready.next() {
                return Ok(Some((event, self)));
            }
            self.applied.borrow_and_update();
            if !self.read().await? && self.applied.changed().await.is_err() {
                return Ok(None);
            }
        }
    }

    /// Fills the buffer with the next events. Returns `false` if nothing is left to send or to search.
    async fn read(&mut self) -> Result<bool, ApiError> {
        // The state is taken first, so that it has no event from after a revocation.
        let state = self.service.local_state();
        self.caller = self.service.reauthorize(&self.caller, Verb::ReadEvents)?;
        self.search.filter.role = self.caller.role_name();
        let page = self.service.read_events(&state, &self.search, GapPolicy::Refuse).await?;
        let viewer = Viewer::new(&state, &self.search.filter, false);
        self.ready = Vec::from_iter(page.events.iter().map(|event| viewer.show(event))).into_iter();
        self.search.numbers = *page.rest.start()..=u64::MAX;
        Ok(!page.events.is_empty() || !page.rest.is_empty())
    }
}
