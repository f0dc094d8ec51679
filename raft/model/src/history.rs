//! The event history: a window of consecutively numbered, hash-chained events.
//!
//! Apply evicts the oldest events. Change events, which record administrative changes, outlive the window.

mod changes;
mod homes;

use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

pub(crate) use self::changes::Changes;
pub(crate) use self::homes::{FormerHome, FormerHomes};
use crate::event::{Detail, EventKind};
use crate::{Event, FieldChange, LogIndex, State, WallTime};

/// The maximum number of old events that appending one event evicts, counting recent events and long-retained
/// administrative ones together. It is more than one, so that the history can shrink.
const MAX_EVICTED: usize = 4;
/// The total size of long field values at which events are evicted early. It applies to the window, and separately to
/// the retained administrative events.
const MAX_LONG_BYTES: usize = 32 << 20;

/// The reason why events cannot be read from the requested position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EventsError {
    #[error("events up to {through} are no longer kept: read the state and go on from there")]
    Compacted { through: u64 },
    #[error("changes up to event {through} are no longer kept: read the state and go on from there")]
    ChangesCompacted { through: u64 },
    #[error("event {number} has not happened, the last one is {last}")]
    Ahead { number: u64, last: u64 },
}

/// The number and hash of an event, usually the last evicted one. Both are zero before the first event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EventsBefore {
    pub number: u64,
    pub hash: [u8; 32],
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct History {
    pub before: EventsBefore,
    pub window: OrdMap<u64, Arc<Event>>,
    /// The total size of the long field values in `window`.
    long_bytes: usize,
    /// The administrative events that are too old for `window` but still retained. `None` until the cluster's feature
    /// level enables this.
    pub changes: Option<Changes>,
    pub homes: FormerHomes,
}

impl History {
    /// Starts retaining administrative events after they leave the window of recent events.
    pub fn keep_changes(&mut self) {
        let before = self.before;
        self.changes.get_or_insert_with(|| Changes::after(before));
    }

    /// Returns the number and hash of the last event.
    pub fn last(&self) -> EventsBefore {
        self.window.get_max().map_or(self.before, |(_, event)| EventsBefore { number: event.number, hash: event.hash })
    }

    /// Returns the time of the last event, which is always retained, or 0 before the first.
    pub fn last_wall(&self) -> WallTime {
        self.window.get_max().map_or(WallTime(0), |(_, event)| event.wall)
    }

    /// Appends an event and returns it with the number of rows touched.
    pub fn append(
        &mut self,
        index: LogIndex,
        wall: WallTime,
        actor: &str,
        fact: EventKind,
        details: Vec<Detail>,
        window: u64,
    ) -> (Arc<Event>, u64) {
        let last = self.last();
        let mut event =
            Event { number: last.number + 1, index, wall, actor: actor.to_owned(), fact, details, hash: [0; 32] };
        event.hash = event.chain(&last.hash);
        let event = Arc::new(event);
        self.insert(Arc::clone(&event));
        (event, 1 + self.evict(window, wall))
    }

    /// Returns whether new events may have long values. Eviction alone is no bound, because it removes only a few
    /// events at a time.
    pub fn takes_long_values(&self) -> bool {
        self.long_bytes + self.changes.as_ref().map_or(0, |changes| changes.long_bytes) < 3 * MAX_LONG_BYTES
    }

    pub fn insert(&mut self, event: Arc<Event>) {
        self.long_bytes += long_bytes(&event);
        self.window.insert(event.number, event);
    }

    fn evict(&mut self, window: u64, now: WallTime) -> u64 {
        let mut evicted = 0;
        while (self.window.len() as u64 > window.max(1) || self.long_bytes > MAX_LONG_BYTES) && evicted < MAX_EVICTED {
            let Some((number, event)) = self.window.get_min() else { break };
            let number = *number;
            self.before = EventsBefore { number, hash: event.hash };
            if let Some(changes) = &mut self.changes {
                changes.take(event);
            }
            self.long_bytes -= long_bytes(event);
            self.window.remove(&number);
            evicted += 1;
        }
        while evicted < MAX_EVICTED && self.changes.as_mut().is_some_and(|changes| changes.evict_one(now)) {
            evicted += 1;
        }
        evicted as u64
    }
}

/// Returns the total size of the event's long values.
fn long_bytes(event: &Event) -> usize {
    event.fact.changes().iter().map(FieldChange::long_bytes).sum()
}

impl State {
    /// Returns the number of the last event, or 0 before the first.
    pub fn last_event_number(&self) -> u64 {
        self.history.last().number
    }

    pub fn last_event_hash(&self) -> [u8; 32] {
        self.history.last().hash
    }

    /// Returns the number of the last evicted event.
    pub fn events_compacted_through(&self) -> u64 {
        self.history.before.number
    }

    /// Returns an event's hash, for resume tokens. Returns `None` if it is no longer known or the event has not
    /// happened.
    pub fn event_hash(&self, number: u64) -> Option<[u8; 32]> {
        if number == self.history.before.number {
            return Some(self.history.before.hash);
        }
        self.history.window.get(&number).map(|event| event.hash)
    }

    /// Returns the number of the newest administrative event that is no longer retained. If the feature level does not
    /// retain these separately yet, returns the number of the last evicted event of any kind.
    pub fn changes_compacted_through(&self) -> u64 {
        self.history.changes.as_ref().map_or(self.history.before.number, |changes| changes.before.number)
    }

    /// Returns the retained administrative events after the event `number`, in order. Their numbers have gaps where
    /// events of other kinds are skipped.
    pub fn changes_after(&self, number: u64) -> Result<impl Iterator<Item = &Arc<Event>>, EventsError> {
        let (before, last) = (self.changes_compacted_through(), self.last_event_number());
        if number < before {
            return Err(EventsError::ChangesCompacted { through: before });
        }
        if number > last {
            return Err(EventsError::Ahead { number, last });
        }
        let behind = (Bound::Excluded(number), Bound::Unbounded);
        let older = self.history.changes.iter().flat_map(move |changes| changes.rows.range(behind));
        let window = self.history.window.range(behind).filter(|(_, event)| event.fact.is_change());
        Ok(older.chain(window).map(|(_, event)| event))
    }

    /// Returns the number and hash of the last administrative event at or before `number`. This is the resume position
    /// for a reader that follows only administrative events.
    pub fn last_change_through(&self, number: u64) -> (u64, [u8; 32]) {
        let history = &self.history;
        let mut window = history.window.range(..=number).rev().map(|(_, event)| event);
        let older = history.changes.as_ref();
        let found = window
            .find(|event| event.fact.is_change())
            .or_else(|| older.and_then(|changes| changes.rows.range(..=number).next_back().map(|(_, event)| event)));
        let before = older.map_or(history.before, |changes| changes.before);
        found.map_or((before.number, before.hash), |event| (event.number, event.hash))
    }

    /// Returns the retained events with numbers in `range`. Before the window, only administrative events are retained.
    pub fn events_in(&self, range: RangeInclusive<u64>) -> impl DoubleEndedIterator<Item = &Arc<Event>> {
        let maps = self.history.changes.iter().map(|changes| &changes.rows).chain([&self.history.window]);
        maps.flat_map(move |events| events.range(range.clone())).map(|(_, event)| event)
    }

    /// Returns the retained events after `number`, in order.
    pub fn events_after(&self, number: u64) -> Result<impl Iterator<Item = &Arc<Event>>, EventsError> {
        let (before, last) = (self.history.before.number, self.last_event_number());
        if number < before {
            return Err(EventsError::Compacted { through: before });
        }
        if number > last {
            return Err(EventsError::Ahead { number, last });
        }
        Ok(self.history.window.range((Bound::Excluded(number), Bound::Unbounded)).map(|(_, event)| event))
    }
}
