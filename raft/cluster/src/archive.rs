//! The interface through which consensus feeds a node's event archive.

use std::sync::Arc;

use async_trait::async_trait;
use flotilla_model::{Event, State};

/// A node's store of past events, as consensus sees it.
#[async_trait]
pub trait EventArchive: Send + Sync + 'static {
    /// Queues the consecutive events of an applied entry. `previous` is the hash of the event before them. This must
    /// not block.
    fn append(&self, previous: [u8; 32], events: Vec<Arc<Event>>);

    /// Queues the events in a state's window.
    fn append_window(&self, state: &State) {
        let before = state.events_compacted_through();
        if let (Some(previous), Ok(events)) = (state.event_hash(before), state.events_after(before)) {
            self.append(previous, events.cloned().collect());
        }
    }

    /// Waits for a bounded time until the queued events are on disk, and returns whether they are.
    async fn sync(&self) -> bool;

    /// Answers a request from a peer's archive. Only archives know the encoding of both.
    async fn answer(&self, request: Vec<u8>) -> Vec<u8>;
}
