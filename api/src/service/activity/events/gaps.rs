//! Decides what a reader gets at a range of events that no reachable node has.
//! A period that a restore or a recovery has lost is no such range. It stops no reader, and each page that passes it
//! lists it in `missing`.

use std::num::NonZeroU64;
use std::sync::Arc;

use flotilla_archive::{Gap, Page, Search};
use flotilla_model::{EventsError, State};

use crate::error::{ApiError, Code};
use crate::service::Service;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum GapPolicy {
    /// Stops before a gap, and fails at it.
    Refuse,
    /// Names a gap and goes on after its end, where a reader with the policy `Refuse` can resume. It is only for
    /// reading forwards.
    Skip,
    /// Names a gap, and returns the administrative changes that the state retains from it.
    Report,
}

impl Service {
    /// Reads the next part of a search. Its time and size are bounded.
    pub(super) async fn read_events(
        &self,
        state: &Arc<State>,
        search: &Search,
        gaps: GapPolicy,
    ) -> Result<Page, ApiError> {
        let mut page = self.bounded_history().search(state, search.clone()).await;
        match (gaps, page.missing.as_slice()) {
            // A reader who is told that events are gone skips them for good.
            (GapPolicy::Refuse | GapPolicy::Skip, [Gap { first, last, .. }, ..]) if page.is_worth_retry => {
                let text = format!("events {first} to {last} cannot be read at the moment: an archive does not answer");
                return Err(ApiError::new(Code::Unavailable, text));
            }
            (GapPolicy::Refuse, &[gap, ..]) => {
                page.events.retain(|event| event.number < gap.first);
                if page.events.is_empty() || search.newest_first {
                    return Err(compacted(&gap, search.filter.changes_only));
                }
                (page.rest, page.missing) = (gap.first..=*page.rest.end(), Vec::new());
            }
            (GapPolicy::Skip, all @ [.., last]) => {
                page.events.retain(|event| !all.iter().any(|gap| (gap.first..=gap.last).contains(&event.number)));
                page.rest = last.last.saturating_add(1).max(*page.rest.start())..=*page.rest.end();
            }
            _ => {}
        }
        Ok(page)
    }
}

/// Builds the error for a reader that would skip a gap.
pub(super) fn compacted(gap: &Gap, changes_only: bool) -> ApiError {
    let through = gap.last;
    let what = match gap.first {
        1 if changes_only => EventsError::ChangesCompacted { through }.to_string(),
        1 => EventsError::Compacted { through }.to_string(),
        first => format!("no reachable node has events {first} to {through}: read the state and go on from there"),
    };
    let text = format!("{what}; if a node is away, it may still have them");
    ApiError { compacted_through: NonZeroU64::new(through), ..ApiError::new(Code::Compacted, text) }
}
