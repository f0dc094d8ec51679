//! An event with its link to the event before.

use std::ops::Deref;
use std::sync::Arc;

use flotilla_model::Event;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainedEvent {
    /// The previous event's hash. It is unknown for an old administrative event that only the replicated state has.
    pub previous: Option<[u8; 32]>,
    pub event: Arc<Event>,
}

impl ChainedEvent {
    /// Returns the bytes whose SHA-256 is the event's hash. They begin with the previous event's hash.
    pub fn proof(&self) -> Option<Vec<u8>> {
        Some(self.event.hashed_bytes(&self.previous?))
    }

    pub fn from_proof(bytes: &[u8]) -> Option<Self> {
        let (previous, event) = Event::from_hashed_bytes(bytes)?;
        Some(ChainedEvent { previous: Some(previous), event: Arc::new(event) })
    }

    /// Returns whether this event comes right after `before`, by number and by hash.
    pub(crate) fn follows(&self, before: &Event) -> bool {
        self.number.checked_sub(1) == Some(before.number) && self.previous == Some(before.hash)
    }

    /// Estimates the event's size in memory.
    pub(crate) fn weight(&self) -> usize {
        let changes: usize = self.fact.changes().iter().map(|change| change.before.len() + change.after.len()).sum();
        let paths = self.file().map_or(0, flotilla_model::FileEvent::path_bytes);
        400 + changes + paths + 100 * self.details.len()
    }
}

impl Deref for ChainedEvent {
    type Target = Event;

    fn deref(&self) -> &Event {
        &self.event
    }
}
