//! Describes which events an archive has.

use flotilla_model::Event;
use serde::{Deserialize, Serialize};

use crate::Numbers;

/// A range of consecutive events in one file of an archive. Times are in ms since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub first: u64,
    pub last: u64,
    /// The times of the first and of the last event.
    pub first_time: u64,
    pub last_time: u64,
    /// The bounds of all events' times. They differ from the two above if a leader's clock was wrong.
    pub earliest: u64,
    pub latest: u64,
}

impl Run {
    pub(crate) fn of(event: &Event) -> Run {
        let (number, time) = (event.number, event.wall.0);
        Run { first: number, last: number, first_time: time, last_time: time, earliest: time, latest: time }
    }

    pub fn numbers(&self) -> Numbers {
        self.first..=self.last
    }

    /// Appends this run to earlier ones, and joins it to the last if they are adjacent.
    pub fn append_to(self, runs: &mut Vec<Run>) {
        match runs.last_mut().filter(|before| before.last.checked_add(1) == Some(self.first)) {
            Some(before) => {
                (before.last, before.last_time) = (self.last, self.last_time);
                (before.earliest, before.latest) = (before.earliest.min(self.earliest), before.latest.max(self.latest));
            }
            None => runs.push(self),
        }
    }
}

/// Returns the ranges from 1 through `last` that none of the sorted `runs` covers.
pub(crate) fn gaps(runs: &[Run], last: u64) -> Vec<Numbers> {
    let starts = [1].into_iter().chain(runs.iter().map(|run| run.last + 1));
    let ends = runs.iter().map(|run| last.min(run.first.saturating_sub(1))).chain([last]);
    starts.zip(ends).map(|(start, end)| start..=end).filter(|gap| !gap.is_empty()).collect()
}

pub(crate) fn overlap(one: &Numbers, other: &Numbers) -> Numbers {
    *one.start().max(other.start())..=*one.end().min(other.end())
}
