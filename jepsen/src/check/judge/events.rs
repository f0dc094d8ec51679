//! Checks that the received events match the requested changes (workload W6), and that a repeated request takes effect
//! only once (W7).

use std::collections::BTreeMap;

use serde::Deserialize;

use super::text;
use crate::check::Findings;
use crate::check::feed::{Change, Event, Subscription, check};
use crate::history::{Kind, Operation, Record};

/// The final event, which every subscriber must receive.
const END: &str = "folder_created:w6-end";

#[derive(Deserialize)]
struct SubscriptionStart {
    name: String,
    after: u64,
    #[serde(default)]
    compacted_to: Option<u64>,
}

#[derive(Deserialize)]
struct RecordedBatch {
    name: String,
    events: Vec<RecordedEvent>,
}

/// An event's number, hash, id and log index.
#[derive(Deserialize)]
struct RecordedEvent(u64, String, String, #[serde(default)] u64);

pub(super) fn of(records: &[Record], operations: &[Operation]) -> Findings {
    let mut findings = Findings::new("W6 events, W7 repeated requests");
    let subscriptions = subscriptions(records, &mut findings);
    let events = || subscriptions.iter().flat_map(|one| &one.events);
    let end = events().filter(|event| event.id == END).map(|event| event.number).max();
    let changes: Vec<Change> =
        operations.iter().filter(|one| one.f == "W6.change").map(|one| change(one, &mut findings)).collect();
    findings.count("changes", changes.iter().filter(|one| one.returned != u64::MAX && !one.failed).count() as u64);
    let all = [changes, of_users(operations)].concat();
    match end {
        Some(end) => check(&subscriptions, &all, ours, end, &mut findings),
        // The history was cut short, so check order but not completeness.
        None => {
            findings.unknown.push("the last change was seen by nobody".to_owned());
            check(&subscriptions, &[], |_| false, 0, &mut findings);
        }
    }
    check_repeats(operations, &mut findings);
    findings
}

fn subscriptions(records: &[Record], findings: &mut Findings) -> Vec<Subscription> {
    let mut found: BTreeMap<String, Subscription> = BTreeMap::new();
    for record in records.iter().filter(|record| record.process == 0) {
        let read = match record.f.as_str() {
            "W6.subscribe" => {
                serde_json::from_value(record.value.clone()).map(|SubscriptionStart { name, after, compacted_to }| {
                    let new = Subscription { name: name.clone(), after, events: Vec::new(), compacted_to };
                    found.insert(name, new);
                })
            }
            "W6.events" => serde_json::from_value(record.value.clone()).map(|RecordedBatch { name, events }| {
                if let Some(one) = found.get_mut(&name) {
                    let at_ns = record.time;
                    let events = events.into_iter();
                    one.events.extend(events.map(|RecordedEvent(number, hash, id, index)| Event {
                        number,
                        hash,
                        id,
                        index,
                        at_ns,
                    }));
                }
                findings.count("batches of events", 1);
            }),
            "W6.error" => {
                findings.count("streams ended with an error", 1);
                Ok(())
            }
            _ => Ok(()),
        };
        if let Err(error) = read {
            findings.unknown.push(format!("record {}: {error}", record.index));
        }
    }
    found.into_values().collect()
}

fn change(operation: &Operation, findings: &mut Findings) -> Change {
    let status = operation.answer["status"].as_u64().unwrap_or(0);
    let done = operation.is_ok() && (200..300).contains(&status);
    if operation.is_ok() && !done {
        // The client uses its own names and sends one request at a time, so only a duplicate can conflict.
        let what = format!("{}: told {status} of a name that nobody else uses", text(operation, "id"));
        findings.violated("I-once", operation.invoked, what);
    }
    Change {
        id: text(operation, "id").to_owned(),
        invoked: operation.invoked,
        returned: if done { operation.returned } else { u64::MAX },
        failed: operation.outcome == Kind::Fail,
    }
}

/// Returns whether the event with this id must match a change in the history. This holds for all folders but W11's
/// and for users named `w1-*`, because the workloads record every change to them.
fn ours(id: &str) -> bool {
    (id.starts_with("folder_") && !id.contains(":w11-")) || (id.starts_with("user_") && id.contains(":w1-"))
}

/// Returns the user creations, updates and deletions that the users workload (W1) requested.
///
/// The event checker needs these changes, because they also appear in the event stream. Their ids have the form
/// `kind:username`, and so are not unique.
fn of_users(operations: &[Operation]) -> Vec<Change> {
    let last = operations.iter().filter(|one| one.f == "W6.change" && text(one, "id") == END);
    // Subscribers may miss changes that ended after this time.
    let last = last.map(|one| one.invoked).min().unwrap_or(0);
    let change = |one: &Operation| {
        let kind = match one.f.as_str() {
            "W1.create" => "user_created",
            "W1.update" => "user_updated",
            "W1.delete" => "user_deleted",
            _ => return None,
        };
        let done = one.is_ok() && one.answer["told"] == "done";
        Some(Change {
            id: format!("{kind}:{}", text(one, "user")),
            invoked: one.invoked,
            returned: if done && one.returned < last { one.returned } else { u64::MAX },
            // A change that was refused because of the record's state had no effect either.
            failed: one.outcome == Kind::Fail || (one.is_ok() && !done),
        })
    };
    operations.iter().filter_map(change).collect()
}

/// Checks W7: a repeated request gets the same reply as the original.
fn check_repeats(operations: &[Operation], findings: &mut Findings) {
    let of = |name: &'static str| operations.iter().filter(move |one| one.f == name && one.is_ok());
    let first: BTreeMap<&str, &Operation> = of("W6.change").map(|one| (text(one, "request"), one)).collect();
    for repeated in of("W6.again") {
        findings.count("repetitions answered", 1);
        if let Some(first) = first.get(text(repeated, "request"))
            && first.answer != repeated.answer
        {
            let what = format!("{}: told {}, then {}", text(repeated, "id"), first.answer, repeated.answer);
            findings.violated("I-same", repeated.invoked, what);
        }
    }
}
