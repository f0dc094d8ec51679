//! Joins an automation's events to the arrival of their file, so that one order is one entry of a timeline.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_api::service::activity::events::EventView;
use flotilla_model::AutomationSpec;
use maud::{Html, html};

use super::entry::{detail, number, username};
use crate::ui;

/// The successful outcomes and calls of automations, oldest first, by the number of the event whose entry shows them.
#[derive(Default)]
pub struct Deliveries(BTreeMap<u64, Vec<EventView>>);

impl Deliveries {
    /// Takes those events out of `events` that another event's entry can show. `events` is newest first.
    ///
    /// Failures stay, and so does each event whose cause is not among `events`.
    pub fn take_from(events: &mut Vec<EventView>) -> Deliveries {
        let repeated = steps_with_outcomes(events);
        let mut deliveries = Deliveries::default();
        // The detail `job` is the number of the event's cause: a call follows an outcome, and an outcome an arrival. So
        // each event's number must lead to the entry that shows it, or a call would not find the arrival.
        let mut shown_by = BTreeMap::new();

        for event in std::mem::take(events).into_iter().rev() {
            if repeated.contains(&event.number) {
                continue;
            }

            let is_success = is_delivery(&event) || is_call(&event);
            match shown_by.get(&number(&event, "job")).copied().filter(|_| is_success) {
                Some(shown) => {
                    shown_by.insert(event.number, shown);
                    deliveries.0.entry(shown).or_default().push(event);
                }
                None => {
                    shown_by.insert(event.number, event.number);
                    events.push(event);
                }
            }
        }

        events.reverse();
        deliveries
    }

    /// Renders what automations have done for one event.
    pub fn notes(&self, event: &EventView) -> Html {
        let mut earlier = event;
        let mut sentences = Vec::new();
        for step in self.of(event) {
            let is_named = (is_delivery(earlier) || is_call(earlier)) && earlier.object_name == step.object_name;
            sentences.push(sentence(step, is_named));
            earlier = step;
        }

        html! { small { @for sentence in sentences { (sentence) } } }
    }

    /// Renders how many files of a folded run are delivered.
    pub fn summary(&self, run: &[EventView]) -> Html {
        let count =
            |is_meant: fn(&EventView) -> bool| run.iter().filter(|one| self.of(one).iter().any(is_meant)).count();
        let delivered = count(is_delivery);
        let called = count(is_call);

        html! { small {
            @if delivered > 0 { "An automation delivered " (ui::count(delivered)) " of them. " }
            @if called > 0 { "A receiver was called for " (ui::count(called)) " of them." }
        } }
    }

    fn of(&self, event: &EventView) -> &[EventView] {
        self.0.get(&event.number).map_or(&[], Vec::as_slice)
    }
}

/// Removes the starts and ends of automations' sessions. These are no logins, and the outcomes say what they have done.
pub fn remove_job_sessions(events: &mut Vec<EventView>) {
    // Only a session's start names its protocol.
    let starts = events.iter().filter(|event| event.kind == "session_opened" && is_by_automation(event));
    let sessions = BTreeSet::from_iter(starts.map(|event| event.object_name.clone()));

    let is_routine = |event: &EventView| ["session_opened", "session_closed"].contains(&event.kind.as_str());
    events.retain(|event| !(is_routine(event) && sessions.contains(&event.object_name)));
}

fn is_by_automation(event: &EventView) -> bool {
    detail(event, "protocol") == AutomationSpec::PROTOCOL
}

pub fn is_delivery(event: &EventView) -> bool {
    event.kind == "automation_fired" && ["copied", "moved"].contains(&detail(event, "outcome"))
}

fn is_call(event: &EventView) -> bool {
    event.kind == "automation_notified" && detail(event, "outcome") == "called"
}

/// Returns the numbers of the file events that say only what an outcome among `events` says too.
fn steps_with_outcomes(events: &[EventView]) -> BTreeSet<u64> {
    let steps = Vec::from_iter(events.iter().rev().filter(|event| is_by_automation(event)));
    let mut repeated = BTreeSet::new();

    for outcome in events.iter().rev().filter(|event| is_delivery(event)) {
        for is_step in [is_copy_of, is_move_of] {
            // A name can be used again, so each outcome stands for only one copy and one move.
            let own = steps.iter().find(|step| {
                let is_later = step.number > number(outcome, "job") && !repeated.contains(&step.number);
                is_later && username(step) == username(outcome) && is_step(step, outcome)
            });
            repeated.extend(own.map(|step| step.number));
        }
    }
    repeated
}

fn is_copy_of(step: &EventView, outcome: &EventView) -> bool {
    step.kind == "upload" && step.object_name == detail(outcome, "copied_to")
}

fn is_move_of(step: &EventView, outcome: &EventView) -> bool {
    if !["rename", "delete"].contains(&step.kind.as_str()) || detail(outcome, "outcome") != "moved" {
        return false;
    }

    match step.details.get("target").or(step.details.get("moved_to")) {
        Some(target) => target == detail(outcome, "moved_to"),
        // The event of a tenant's user names no virtual folder, so only the source's path can match it.
        None => step.object_name == detail(outcome, "path"),
    }
}

/// `is_named` says that the sentence before has named the same automation.
fn sentence(step: &EventView, is_named: bool) -> Html {
    let copied_to = step.details.get("copied_to");
    let moved_to = step.details.get("moved_to");

    html! {
        @if is_named { "It then " } @else { "The automation " (ui::text(&step.object_name)) " " }
        @if is_call(step) {
            "called its receiver"
        } @else {
            @if let Some(path) = copied_to { "copied it to " (ui::code(path)) @if moved_to.is_some() { " and " } }
            @if let Some(path) = moved_to { "moved it to " (ui::code(path)) }
        }
        ". "
    }
}
