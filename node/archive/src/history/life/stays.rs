//! Divides the events at one place among the files that were there one after the other.
//!
//! A delivery is logged some time after its file has appeared, and a quick client has taken the file by then. So a
//! delivery claims the oldest file that nobody is known to have brought, if the job is older than that file's events.
//!
//! Other programs leave no events. If one adds or removes files of the same name, a download can be attributed to the
//! previous file.

use flotilla_model::{Event, FileStatus, FileVerb};

use super::deliveries::job_of;
use super::{Effect, effect, is_upload};
use crate::{ChainedEvent, place};

/// The events of one file at one place.
#[derive(Default)]
pub(super) struct Stay {
    pub delivery: Option<ChainedEvent>,
    /// The file operations, oldest first.
    pub operations: Vec<ChainedEvent>,
    /// Whether a client has brought the file.
    is_sent: bool,
    pub has_ended: bool,
}

impl Stay {
    pub fn events(&self) -> impl Iterator<Item = &ChainedEvent> {
        self.delivery.iter().chain(&self.operations)
    }
}

/// Returns the stays at a place, oldest first. `lacks_start` says that the place has older events than these.
pub(super) fn divide(mut events: Vec<ChainedEvent>, place: &[u8], lacks_start: bool) -> Vec<Stay> {
    events.sort_by_key(|event| (time_of(event), event.number));

    // The first events may belong to a delivery that is not among them, so no later one must claim them.
    let mut stays = Vec::new();
    if lacks_start {
        stays.push(Stay { is_sent: true, ..Stay::default() });
    }

    for event in events {
        if is_delivery_to(&event, place) {
            add_delivery(&mut stays, event);
        } else {
            add_operation(&mut stays, event, place);
        }
    }
    stays
}

pub(super) fn is_delivery_to(event: &Event, place: &[u8]) -> bool {
    place::targets_of(event).any(|target| target == place)
}

/// Returns a time at which the event's file was at its place. A download may outlast its file.
pub(super) fn time_of(event: &Event) -> u64 {
    match event.file() {
        Some(file) if file.verb == FileVerb::Download => file.at_ms.saturating_sub(file.elapsed_ms),
        Some(file) => file.at_ms,
        None => event.wall.0,
    }
}

fn add_delivery(stays: &mut Vec<Stay>, delivery: ChainedEvent) {
    let job = job_of(&delivery);
    let is_open_to_claim =
        |stay: &Stay| stay.delivery.is_none() && !stay.is_sent && stay.events().all(|event| event.number > job);

    match stays.iter_mut().rev().take_while(|stay| is_open_to_claim(stay)).last() {
        Some(stay) => stay.delivery = Some(delivery),
        None => stays.push(Stay { delivery: Some(delivery), ..Stay::default() }),
    }
}

fn add_operation(stays: &mut Vec<Stay>, event: ChainedEvent, place: &[u8]) {
    let Some(file) = event.file() else { return };
    let effect = effect(file, place);

    // A failed request does not show that a file was there.
    let is_empty = stays.last().is_none_or(|stay| stay.has_ended);
    if is_empty && file.status != FileStatus::Ok {
        return;
    }

    let is_arrival = is_upload(file) || matches!(effect, Effect::Arrived(_));
    if is_empty || is_arrival {
        // A job's copy within its user's view has an upload event too.
        let is_copy = is_upload(file) && file.protocol().is_job();
        stays.push(Stay { is_sent: is_arrival && !is_copy, ..Stay::default() });
    }

    let stay = stays.last_mut().expect("an empty list has just got a stay");
    stay.has_ended = matches!(effect, Effect::Left(_));
    stay.operations.push(event);
}
