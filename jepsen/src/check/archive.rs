//! Checks that each acknowledged upload has exactly one event, and that every node's archive has the whole history.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::Findings;
use crate::history::{Operation, Record};

/// The name of the record that lists the user, path and size of each successful upload event.
pub const UPLOADS: &str = "archive.uploads";
/// The name of the records with the output of `events verify --head`. All nodes get the same head.
pub const VERIFIED: &str = "archive.verified";
/// The name of the records of a resumed upload's attempts that may have closed the file without an answer.
pub const UNANSWERED: &str = "archive.unanswered";

/// An upload's user, path and size. The size is `None` where other clients may change it before the event is made.
type Key = (String, String, Option<u64>);

/// The numbers of uploads and events with the same [`Key`].
#[derive(Default)]
struct Tally {
    acknowledged: u64,
    uncertain: u64,
    events: u64,
    at_ns: u64,
}

/// Returns `None` for a run that ended before its events were read.
pub fn check(records: &[Record], operations: &[Operation]) -> Option<Findings> {
    records.iter().find(|record| [UPLOADS, VERIFIED].contains(&record.f.as_str()))?;
    let mut findings = Findings::new("archives");
    // Only a strict run records its upload events.
    if let Some(events) = records.iter().find(|record| record.f == UPLOADS) {
        match Vec::deserialize(&events.value) {
            Ok(events) => check_uploads(tallies(records, operations), events, &mut findings),
            Err(error) => findings.unknown.push(format!("record {}: {error}", events.index)),
        }
    }
    for Record { value, time, .. } in records.iter().filter(|record| record.f == VERIFIED) {
        findings.count("archives verified", 1);
        if !value["through"].as_u64().is_some_and(|through| is_complete(&value["found"], through)) {
            findings.violated("H-archive", *time, format!("an archive is incomplete, damaged or different: {value}"));
        }
    }
    findings.require("archives verified", 1);
    Some(findings)
}

/// Returns whether the output of `events verify` shows all events from 1 to `through`.
pub fn is_complete(verified: &Value, through: u64) -> bool {
    verified["first"] == 1 && verified["last"].as_u64() >= Some(through) && verified["events"] == verified["last"]
}

fn check_uploads(mut tallies: BTreeMap<Key, Tally>, events: Vec<(String, String, u64)>, findings: &mut Findings) {
    for (user, path, size) in events {
        for size in [Some(size), None] {
            tallies.entry((user.clone(), path.clone(), size)).and_modify(|tally| tally.events += 1);
        }
    }
    for (key, Tally { acknowledged, uncertain, events, at_ns }) in tallies {
        findings.checked += acknowledged + uncertain;
        findings.count("uploads acknowledged", acknowledged);
        if !(acknowledged..=acknowledged + uncertain).contains(&events) {
            let text =
                format!("{key:?}: {events} events for {acknowledged} acknowledged and {uncertain} other uploads");
            findings.violated(if events < acknowledged { "H-lost" } else { "H-double" }, at_ns, text);
        }
    }
}

fn tallies(records: &[Record], operations: &[Operation]) -> BTreeMap<Key, Tally> {
    let unanswered = records.iter().filter(|record| record.f == UNANSWERED);
    let unanswered = unanswered.map(|record| (&record.value, false, record.time));
    let uploads = operations.iter().filter_map(|one| Some((&one.asked, needs_event(one)?, one.invoked)));
    let mut tallies = BTreeMap::<Key, Tally>::new();
    for (asked, is_acknowledged, at_ns) in unanswered.chain(uploads) {
        let [user, path] = ["user", "path"].map(|name| asked[name].as_str().unwrap_or_default().to_owned());
        let tally = tallies.entry((user, path, asked["size"].as_u64())).or_default();
        tally.acknowledged += u64::from(is_acknowledged);
        tally.uncertain += u64::from(!is_acknowledged);
        tally.at_ns = at_ns;
    }
    tallies
}

/// Returns whether an operation must have an upload event or only may, and `None` if it opens no file for writing.
fn needs_event(operation: &Operation) -> Option<bool> {
    let is_upload = operation.f.ends_with(".put")
        || operation.f == "W4.shared"
            && matches!(operation.asked["how"].as_str(), Some("put" | "write" | "append" | "resize"));

    // A resume at the file's end sends nothing, so it has no event. An unanswered attempt has stored that file.
    let resumed_at = &operation.answer["resumed_at"];
    let was_whole = !resumed_at.is_null() && *resumed_at == operation.asked["size"];
    is_upload.then(|| operation.is_ok() && operation.answer["after_failed_write"].is_null() && !was_whole)
}
