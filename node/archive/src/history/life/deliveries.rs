//! Follows a file over the copies and moves of automations.
//!
//! Only a job's outcome connects the source with the target. It has the role of the automation's owner, so no other
//! tenant learns the other side.

use flotilla_model::event::EventKind;
use flotilla_model::{Event, FileStatus, FileVerb};

use super::stays::{self, Stay};
use super::{Effect, PAGE_EVENTS, Tracer, Walk, effect, is_upload};
use crate::{ChainedEvent, EventFilter, place};

/// A file that an automation has brought to a place.
struct Delivered {
    place: Vec<u8>,
    stay: Stay,
    /// Whether no later file is known at the place.
    is_last: bool,
}

impl Tracer<'_> {
    /// Collects the life of the last file that was at a place before `until_time`.
    pub(super) async fn trace_over_deliveries(&mut self, place: Vec<u8>, until_time: u64) {
        let mut delivered = self.last_delivered(&place, until_time).await;
        if delivered.is_none() {
            self.trace(place, until_time).await;
            delivered = self.delivered_before_rename().await;
        }
        let Some(delivered) = delivered else { return self.add_deliveries().await };

        let delivery = delivered.stay.delivery.clone();
        self.events.clear();
        self.places.clear();
        self.add_target(delivered).await;
        self.add_deliveries().await;

        if let Some(delivery) = delivery
            && let Some(source) = place::source_of(&delivery)
        {
            self.follow(source, 1..=job_of(&delivery), Walk::BackToUpload).await;
        }
    }

    /// Returns the last file that was at a place before `until_time`, if an automation has brought it.
    async fn last_delivered(&mut self, place: &[u8], until_time: u64) -> Option<Delivered> {
        let events = self.find(EventFilter { until_time, ..at(place) }, 1..=u64::MAX, true).await;
        let shows_file = |event: &&ChainedEvent| match event.file() {
            Some(file) => file.status == FileStatus::Ok,
            None => stays::is_delivery_to(event, place),
        };

        let last = events.iter().filter(shows_file).max_by_key(|event| (stays::time_of(event), event.number))?;
        self.delivered(place.to_vec(), last.number).await
    }

    /// Returns the file as it was before its first rename, if an automation had brought it there.
    async fn delivered_before_rename(&mut self) -> Option<Delivered> {
        let operations = self.events.values().filter_map(|event| Some((event.file()?, event.number)));
        let mut unsent = operations.take_while(|(file, _)| !is_upload(file) || file.protocol().is_job());
        let (rename, number) =
            unsent.find(|(file, _)| (file.verb, file.status) == (FileVerb::Rename, FileStatus::Ok))?;

        let place = place::in_event(rename, &rename.path);
        self.delivered(place, number).await
    }

    /// Returns the file that the event `number` has met at a place, if an automation has brought it.
    async fn delivered(&mut self, place: Vec<u8>, number: u64) -> Option<Delivered> {
        let mut events = self.find(at(&place), 1..=number, true).await;
        let lacks_start = events.len() == PAGE_EVENTS;
        events.extend(self.find(at(&place), number + 1..=u64::MAX, false).await);

        let mut all = stays::divide(events, &place, lacks_start);
        let position = all.iter().position(|stay| stay.events().any(|event| event.number == number))?;
        let is_last = position + 1 == all.len();
        let stay = all.swap_remove(position);

        stay.delivery.as_ref()?;
        Some(Delivered { place, stay, is_last })
    }

    /// Adds what has happened to a file since its delivery.
    async fn add_target(&mut self, Delivered { place, stay, is_last }: Delivered) {
        self.events.extend(stay.events().map(|event| (event.number, event.clone())));

        if let Some(last) = stay.operations.last()
            && let Some(Effect::Left(Some(next))) = last.file().map(|file| effect(file, &place))
        {
            self.follow(next, last.number + 1..=u64::MAX, Walk::Forwards).await;
        } else if is_last && !stay.has_ended {
            let newest = stay.events().map(|event| event.number).max().unwrap_or_default();
            self.follow(place, newest + 1..=u64::MAX, Walk::Forwards).await;
        }
    }

    /// Adds the deliveries of the file from all its places, each with the life of its target.
    async fn add_deliveries(&mut self) {
        while let Some(&first) = self.events.keys().next()
            && !self.places.is_empty()
        {
            let places = Vec::from_iter(std::mem::take(&mut self.places));
            let filter = EventFilter { places, kinds: vec!["automation_fired".into()], ..EventFilter::default() };
            let mut deliveries = self.find(filter, first..=u64::MAX, false).await;
            deliveries.retain(|delivery| !self.events.contains_key(&delivery.number) && self.is_source_of(delivery));

            // If the searches run out, the newest deliveries matter most.
            for delivery in deliveries.iter().rev() {
                for target in place::targets_of(delivery) {
                    if let Some(delivered) = self.delivered(target, delivery.number).await {
                        self.add_target(delivered).await;
                    }
                }
            }
        }
    }

    /// Returns whether the traced file was at a delivery's source when the job was queued.
    fn is_source_of(&self, delivery: &Event) -> bool {
        let Some(source) = place::source_of(delivery) else { return false };

        let mut is_there = false;
        for file in self.events.range(..=job_of(delivery)).filter_map(|(_, event)| event.file()) {
            match effect(file, &source) {
                // Another file was renamed over it.
                Effect::Arrived(_) if is_there => return false,
                Effect::Arrived(_) => is_there = true,
                Effect::Used => is_there |= is_upload(file),
                Effect::Left(_) => is_there = false,
                Effect::None => {}
            }
        }
        is_there
    }
}

/// Returns the number of the event that has caused a delivery.
pub(super) fn job_of(delivery: &Event) -> u64 {
    if let EventKind::Automation { report, .. } = &delivery.fact { report.job } else { 0 }
}

fn at(place: &[u8]) -> EventFilter {
    EventFilter { places: vec![place.to_vec()], ..EventFilter::default() }
}
