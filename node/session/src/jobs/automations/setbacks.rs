//! Reads from the history when the leader's clock was set back, and whether that was a mistake (protocol rule 25.4).

use std::ops::Range;
use std::sync::Arc;

use flotilla_archive::{EventFilter, History, Search};
use flotilla_model::event::EventKind;
use flotilla_model::{State, WallTime};

const MAX_SETBACKS: usize = 1_000;

pub(super) struct Setback {
    /// The number of its event.
    pub number: u64,
    pub set_to: WallTime,
    pub by_ms: u64,
    /// The times that the clock showed until a jump undid the setback. Without that jump, either clock may be right.
    pub behind: Option<Range<u64>>,
}

impl Setback {
    /// Returns the last setback, and the earlier ones that follow the event `number`.
    pub async fn read_since(history: &History, state: &Arc<State>, number: u64) -> Vec<Setback> {
        let last = state.last_clock_setback();
        if last == 0 {
            return Vec::new();
        }

        let filter = EventFilter { kinds: vec!["clock_set_back".into()], ..EventFilter::default() };
        let search = Search { filter, numbers: number.min(last)..=last, newest_first: true, limit: MAX_SETBACKS };

        let mut setbacks = Vec::new();
        for event in history.collect(state, search).await.events {
            if let EventKind::ClockSetBack { by_ms } = event.fact {
                let behind = state.clock_was_behind_until(event.wall, by_ms).map(|until| event.wall.0..until.0 + 1);
                setbacks.push(Setback { number: event.number, set_to: event.wall, by_ms, behind });
            }
        }
        setbacks
    }

    /// Returns the last setback, if a jump has undone it.
    pub async fn last_if_undone(history: &History, state: &Arc<State>) -> Option<Setback> {
        let last = Setback::read_since(history, state, u64::MAX).await.pop();
        last.filter(|setback| setback.behind.is_some())
    }

    /// Returns whether the clock had passed this time before it was set back.
    pub fn follows(&self, ms: u64) -> bool {
        ms <= self.set_to.0 + self.by_ms
    }
}
