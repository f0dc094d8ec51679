//! Names the periods that a restore or a recovery has lost.
//!
//! Later events have taken the numbers of the lost ones. So such a period is a [`Gap`] without numbers, and no reader
//! stops at it.

use flotilla_model::State;

use super::Gap;
use crate::EventFilter;

impl Gap {
    /// Returns the lost periods within the filter's times.
    pub fn lost_periods(state: &State, filter: &EventFilter) -> Vec<Gap> {
        let periods = state.lost_periods().filter(|period| filter.overlaps(period.from.0, period.until.0));
        Vec::from_iter(periods.map(|period| Gap {
            first: period.next_event,
            last: period.next_event - 1,
            from_time: period.from.0,
            until_time: period.until.0,
        }))
    }
}
