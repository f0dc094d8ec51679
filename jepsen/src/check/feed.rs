//! Checks that all subscribers received the same events in the same order, without gaps or duplicates (promise P6).

use std::collections::BTreeMap;

use super::Findings;

/// An event as it arrived at a subscriber.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub number: u64,
    /// The chained hash of this event and all earlier ones.
    pub hash: String,
    /// The id of the change that caused the event.
    pub id: String,
    /// The index of the log entry that produced the event, or 0 in histories from earlier versions.
    pub index: u64,
    pub at_ns: u64,
}

/// A subscription to the events after number `after`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    pub name: String,
    pub after: u64,
    pub events: Vec<Event>,
    /// The number of the oldest available event, if the server replied that it had already discarded earlier events.
    pub compacted_to: Option<u64>,
}

/// A change that a client requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The id that the change's event carries. Changes with indistinguishable events share an id.
    pub id: String,
    pub invoked: u64,
    /// The time of the reply, or `u64::MAX` if the outcome is unknown.
    pub returned: u64,
    pub failed: bool,
}

/// Events by number, each with the name of the first subscription that saw it.
type EventsByNumber<'a> = BTreeMap<u64, (&'a Event, &'a str)>;

/// Checks the events that subscribers received against each other and against the requested `changes`.
///
/// Every subscription must reach event number `last`. An event whose id satisfies `ours` must match one of `changes`.
pub fn check(
    subscriptions: &[Subscription],
    changes: &[Change],
    ours: impl Fn(&str) -> bool,
    last: u64,
    findings: &mut Findings,
) {
    let mut known = EventsByNumber::new();
    for subscription in subscriptions {
        findings.checked += subscription.events.len() as u64;
        gapless(subscription, last, findings);
        for event in &subscription.events {
            let (first, whose) = known.entry(event.number).or_insert((event, &subscription.name));
            if first.hash != event.hash || first.id != event.id {
                let text = format!(
                    "event {} is {}/{} to {} and {}/{} to {whose}",
                    event.number, event.id, event.hash, subscription.name, first.id, first.hash
                );
                findings.violated("E-equal", event.at_ns, text);
            }
        }
    }
    check_adjacent(&known, findings);
    let mut events: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
    for (event, _) in known.values() {
        events.entry(&event.id).or_default().push(event);
    }
    check_changes(changes, &events, ours, findings);
    check_real_time(changes, &events, findings);
}

/// Checks that the events caused by one Raft log entry are adjacent in the event stream.
fn check_adjacent(known: &EventsByNumber<'_>, findings: &mut Findings) {
    let events: Vec<&Event> = known.values().map(|(event, _)| *event).filter(|event| event.index != 0).collect();
    let mut highest = 0;
    for event in events {
        if event.index < highest {
            let text = format!("event {} is of log entry {}, one before it of {highest}", event.number, event.index);
            findings.violated("E-atomic", event.at_ns, text);
        }
        findings.count("events beside another of their log entry", u64::from(event.index == highest));
        highest = highest.max(event.index);
    }
}

/// Checks that a subscriber received consecutive event numbers up to `last`.
///
/// The numbers must start where the subscriber requested. If the server had already discarded those events, they must
/// start at its oldest retained event.
fn gapless(subscription: &Subscription, last: u64, findings: &mut Findings) {
    let mut expected = subscription.compacted_to.unwrap_or(subscription.after + 1);
    for event in &subscription.events {
        if event.number != expected {
            let rule = if event.number < expected { "E-unique" } else { "E-gap" };
            let text = format!("{}: event {} where {expected} was due", subscription.name, event.number);
            findings.violated(rule, event.at_ns, text);
        }
        expected = event.number + 1;
    }
    if expected <= last {
        findings.violated("E-missing", 0, format!("{} ends before {expected}, the last is {last}", subscription.name));
    }
}

/// How many of the changes with the same event id were acknowledged, and how many have an unknown outcome.
#[derive(Default)]
struct ChangeCounts {
    acknowledged: usize,
    uncertain: usize,
    /// When a client last requested a change with this event id.
    at: u64,
}

/// Checks that each requested change caused the right number of events.
///
/// An acknowledged change must cause exactly one event, and a failed change none. A change with an unknown outcome may
/// cause at most one. Every event whose id satisfies `ours` must come from a requested change.
fn check_changes(
    changes: &[Change],
    events: &BTreeMap<&str, Vec<&Event>>,
    ours: impl Fn(&str) -> bool,
    findings: &mut Findings,
) {
    let mut asked: BTreeMap<&str, ChangeCounts> = BTreeMap::new();
    for change in changes {
        let one = asked.entry(&change.id).or_default();
        one.at = one.at.max(change.invoked);
        match (change.failed, change.returned) {
            (true, _) => {}
            (false, u64::MAX) => one.uncertain += 1,
            (false, _) => one.acknowledged += 1,
        }
    }
    for (id, ChangeCounts { acknowledged, uncertain, at }) in &asked {
        let times = events.get(id).map_or(0, Vec::len);
        let text = format!("{id} has {times} events, of {acknowledged} acknowledged and {uncertain} uncertain changes");
        if times < *acknowledged {
            findings.violated("E-reliable", *at, text);
        } else if times > acknowledged + uncertain {
            let rule = if acknowledged + uncertain == 0 { "E-phantom" } else { "E-unique" };
            findings.violated(rule, *at, text);
        }
    }
    for (id, events) in events.iter().filter(|(id, _)| ours(id)) {
        findings.count("events traced to a change", events.len() as u64);
        if !asked.contains_key(id) {
            let text = format!("event {} says {id}, which nobody asked for", events[0].number);
            findings.violated("E-phantom", events[0].at_ns, text);
        }
    }
}

/// Checks real-time order: a change that was acknowledged before another began has the earlier event.
fn check_real_time(changes: &[Change], events: &BTreeMap<&str, Vec<&Event>>, findings: &mut Findings) {
    let mut asked: BTreeMap<&str, usize> = BTreeMap::new();
    changes.iter().for_each(|change| *asked.entry(&change.id).or_default() += 1);
    // Changes that share an id cannot be matched to their events.
    let number = |change: &Change| match events.get(change.id.as_str()) {
        Some(events) if asked[change.id.as_str()] == 1 => Some(events[0].number),
        _ => None,
    };
    let mut returned: Vec<&Change> =
        changes.iter().filter(|change| change.returned != u64::MAX && !change.failed).collect();
    returned.sort_by_key(|change| change.returned);
    let mut asked: Vec<&Change> = changes.iter().collect();
    asked.sort_by_key(|change| change.invoked);
    let mut before = returned.into_iter().peekable();
    let mut highest = 0;
    for change in asked {
        while let Some(done) = before.next_if(|done| done.returned < change.invoked) {
            highest = highest.max(number(done).unwrap_or(0));
        }
        if number(change).is_some_and(|number| number < highest) {
            let text = format!("change {} comes before event {highest}, which was acknowledged before it", change.id);
            findings.violated("E-time", change.invoked, text);
        }
    }
}
