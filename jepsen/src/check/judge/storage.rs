//! Extracts the quota and file operations of W4 and W5 from a history, and checks them.

use std::collections::{BTreeMap, BTreeSet};

use super::faults::{Disturbance, disturbances, disturbed, recovered};
use super::{grown, text};
use crate::check::Findings;
use crate::check::files::{self, Read, ReadOutcome, Write};
use crate::check::quota::{self, IdleUsage, Overlap, Quota, Refusal, Sample, UsageSample};
use crate::content::{HEAD, ObservedContent, content};
use crate::history::{Kind, Operation, Record};
use crate::stall::STALL;
use crate::workload::quota::MAX_PROBE_BYTES;

/// How long a removed file or a failed upload may still count against the quota after the server's reply, in
/// nanoseconds. This assumes that no fault occurs.
const CREDIT_DELAY: u64 = 1_000_000_000;
/// The maximum time for a session to end after its client has left.
const SESSION_END_DELAY: u64 = 5_000_000_000;

pub(super) fn check_quota(records: &[Record], operations: &[Operation]) -> Findings {
    let mut findings = Findings::new("W4 quota");
    let mut quotas: BTreeMap<String, Quota> = BTreeMap::new();
    let mut samples: BTreeMap<String, Vec<Sample>> = BTreeMap::new();
    let mut counts: BTreeMap<String, Vec<UsageSample>> = BTreeMap::new();
    let mut rests: BTreeMap<String, IdleUsage> = BTreeMap::new();
    for record in records {
        let user = record.value["user"].as_str().unwrap_or_default().to_owned();
        let read = match record.f.as_str() {
            "W4.quota" => serde_json::from_value(record.value.clone()).map(|RecordedQuota { bytes, files }| {
                quotas.insert(user, Quota { bytes, files });
            }),
            "W4.sample" => serde_json::from_value(record.value["sample"].clone())
                .map(|sample| samples.entry(user).or_default().push(sample)),
            "W4.counted" => serde_json::from_value(record.value["sample"].clone()).map(|sample| {
                let said = |used: &str, granted: &str| Some(number(record, used)? + number(record, granted)?);
                match (said("used_size", "granted_size"), said("used_files", "granted_files")) {
                    (Some(bytes), Some(files)) => {
                        counts.entry(user).or_default().push(UsageSample { sample, bytes, files })
                    }
                    _ => findings.unknown.push(format!("record {}: what does the ledger say?", record.index)),
                }
            }),
            "W4.rest" => serde_json::from_value(record.value["rest"].clone()).map(|rest| {
                rests.insert(user, rest);
            }),
            _ => Ok(()),
        };
        if let Err(error) = read {
            findings.unknown.push(format!("record {}: {error}", record.index));
        }
    }
    for (user, quota) in &quotas {
        let unswept = unswept(user, operations);
        if unswept.iter().any(|(_, to)| *to == u64::MAX) {
            // Nothing after that power cut is checked. The recovery's uploads should have ended the period.
            findings
                .unknown
                .push(format!("{user}: not changed, or a node not heard, behind a power cut of the storage"));
        }
        let swept = |at: u64| !unswept.iter().any(|(from, to)| (*from..=*to).contains(&at));
        if let Some(samples) = samples.get_mut(user) {
            let all = samples.len();
            samples.retain(|sample| swept(sample.at_ns));
            let left_out = (all - samples.len()) as u64;
            findings.count("samples between a power cut of the storage and the next change", left_out);
        }
        if let Some(counts) = counts.get_mut(user) {
            counts.retain(|counted| swept(counted.sample.at_ns));
        }
        let overlaps = overlaps(user, records, operations);
        quota::samples(user, *quota, samples.get(user).map_or(&[], Vec::as_slice), &overlaps, &mut findings);
        quota::counted(user, counts.get(user).map_or(&[], Vec::as_slice), &mut findings);
        match rests.get(user) {
            Some(rest) => quota::at_rest(user, *quota, rest, &mut findings),
            None => findings.unknown.push(format!("{user}: nobody looked at it at rest")),
        }
        for unit in [Unit::Bytes, Unit::Files] {
            let limit = unit.of(*quota);
            if limit != 0 {
                let refusals = refusals(user, unit, records, operations);
                quota::refusals(user, (limit, unit.name()), &refusals, &mut findings);
            }
        }
    }
    findings
}

/// Returns the periods in which one of the user's uploads may have coexisted with the file that it replaced.
///
/// An upload may have replaced a file if another write used the same path. A file that is changed in place may have any
/// size, because the history does not record its size.
fn overlaps(user: &str, records: &[Record], operations: &[Operation]) -> Vec<Overlap> {
    let mut faults = disturbances(records, operations);
    faults.sort_by_key(|fault| fault.from);
    let writes = |one: &&Operation| matches!(one.f.as_str(), "W4.put" | "W4.shared") && text(one, "user") == user;
    let size = |one: &Operation| one.asked["size"].as_u64().filter(|_| one.f == "W4.put").unwrap_or(u64::MAX);
    let mut by_name: BTreeMap<_, Vec<&Operation>> = BTreeMap::new();
    operations.iter().filter(writes).for_each(|one| by_name.entry(text(one, "path")).or_default().push(one));
    let overlap = |put: &Operation, rivals: &[&Operation]| {
        let outlast = |end: u64, fault: &Disturbance| if fault.from <= end { end.max(fault.settled) } else { end };
        let answered = put.answered.saturating_add(CREDIT_DELAY);
        let end = if put.is_ok() {
            answered
        } else {
            faults.iter().fold(answered.saturating_add(SESSION_END_DELAY), outlast)
        };
        let others = rivals.iter().filter(|other| other.index != put.index && other.invoked <= end);
        Some(Overlap { during: put.invoked..=end, bytes: others.map(|other| size(other)).max()?.min(size(put)) })
    };
    by_name.values().flat_map(|rivals| rivals.iter().filter_map(|put| overlap(put, rivals))).collect()
}

/// Returns the periods in which the user's files may legally exceed the quota because the storage lost power.
///
/// A power cut can bring back a temporary file that was deleted without a sync, and whose quota was already reused. The
/// user's next write removes that file, but only once the nodes' old leases have ended (protocol rule 8.5). So each
/// period lasts until every node has replied again and the user has then written.
fn unswept(user: &str, operations: &[Operation]) -> Vec<(u64, u64)> {
    let answered = |one: &&Operation| one.f.starts_with("W4.") && one.is_ok();
    let changes = |one: &&Operation| {
        matches!(one.f.as_str(), "W4.put" | "W4.remove" | "W4.move" | "W4.shared")
            && one.is_ok()
            && text(one, "user") == user
    };
    let node = |one: &Operation| one.asked["node"].as_u64();
    let nodes: BTreeSet<u64> = operations.iter().filter(answered).filter_map(node).collect();
    let cuts = operations.iter().filter(|one| one.f == "nemesis.storage-power-cut");
    cuts.map(|cut| {
        let first = |of: u64| {
            let behind = operations.iter().filter(answered).filter(|one| one.invoked > cut.returned);
            behind.filter(|one| node(one) == Some(of)).map(|one| one.returned).min().unwrap_or(u64::MAX)
        };
        let all = nodes.iter().map(|of| first(*of)).max().unwrap_or(u64::MAX);
        let behind = operations.iter().filter(changes).filter(|one| one.invoked > all);
        (cut.invoked, behind.map(|one| one.returned).min().unwrap_or(u64::MAX))
    })
    .collect()
}

/// Returns the numeric field `name` of the quota usage that `record` holds. Also parses strings, because the API's JSON
/// carries 64-bit integers as strings.
fn number(record: &Record, name: &str) -> Option<u64> {
    let said = &record.value["said"][name];
    said.as_u64().or_else(|| said.as_str()?.parse().ok())
}

#[derive(serde::Deserialize)]
struct RecordedQuota {
    bytes: u64,
    files: u64,
}

/// The unit of a quota.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unit {
    Bytes,
    Files,
}

impl Unit {
    fn name(self) -> &'static str {
        if self == Unit::Bytes { "bytes" } else { "files" }
    }
    fn of(self, quota: Quota) -> u64 {
        if self == Unit::Bytes { quota.bytes } else { quota.files }
    }
    /// Returns how much quota an upload uses in this unit: its size in bytes, or one file.
    fn taken(self, put: &Operation) -> u64 {
        if self == Unit::Bytes { put.asked["size"].as_u64().unwrap_or(0) } else { 1 }
    }
    /// Returns the most quota that the test harness itself uses in this unit. It starts one upload to locate the user's
    /// folder for temporary files.
    fn probe(self) -> u64 {
        if self == Unit::Bytes { MAX_PROBE_BYTES } else { 1 }
    }
}

/// Returns the uploads that were refused for lack of quota, each with an upper bound on the usage at that time.
///
/// The first fault or quota scan starts a period without such a bound. Dead nodes may still hold reserved quota, and a
/// scan during renames may over-count. The period ends when the user's home is seen empty and idle. Refusals within the
/// period are skipped.
fn refusals(user: &str, unit: Unit, records: &[Record], operations: &[Operation]) -> Vec<Refusal> {
    let empty = records.iter().filter(|one| one.f == "W4.calm" && one.value["user"] == user).map(|one| one.time);
    let empty: Vec<u64> = empty.collect();
    let stalls: Vec<Disturbance> = disturbances(records, &[]).into_iter().filter(|one| one.name == STALL).collect();
    let faults = operations.iter().filter(|one| one.f.starts_with("nemesis.") || one.f == "W4.scan");
    let first = faults.map(|one| one.invoked).min().unwrap_or(u64::MAX);
    let quiet = |from: u64, to: u64| (to < first || empty.iter().any(|at| *at < from)) && !disturbed(&stalls, from, to);
    let rest = recovered(operations);
    let puts: Vec<&Operation> =
        operations.iter().filter(|operation| operation.f == "W4.put" && text(operation, "user") == user).collect();
    let is_refusal = |operation: &&&Operation| {
        let over = operation.answer.as_str().is_some_and(|answer| answer.contains("quota"));
        operation.outcome == Kind::Fail && over && quiet(operation.invoked, operation.answered)
    };
    // A history does not record the sizes of files that are changed in place.
    let shared = operations.iter().filter(|one| one.f == "W4.shared" && text(one, "user") == user);
    let shared = shared.map(|one| one.invoked).max();
    let last_empty = |before: u64| empty.iter().copied().filter(|at| *at < before).max().unwrap_or(0);
    puts.iter()
        .filter(is_refusal)
        .filter(|refused| shared.is_none_or(|last| last < last_empty(refused.invoked)))
        .map(|refused| {
            let since = last_empty(refused.invoked);
            let others = puts.iter().filter(|other| other.index != refused.index && other.invoked >= since);
            let possible = others.filter(|other| other.invoked <= refused.answered);
            let possible: Vec<_> = possible.filter(|other| gone(other, operations) >= refused.invoked).collect();
            let lost = possible.iter().any(|other| other.outcome == Kind::Info);
            // The suite's probe for the folder may be staged at the same time.
            let possibly_used = possible.iter().map(|one| unit.taken(one)).sum::<u64>() + unit.probe();
            let at_rest = rest.is_some_and(|rest| rest < refused.invoked);
            Refusal { at_ns: refused.invoked, size: unit.taken(refused), possibly_used, excused: lost, at_rest }
        })
        .collect()
}

/// Returns the time from which the upload `put` certainly uses no quota, because it failed or its file was replaced or
/// removed. Returns `u64::MAX` if there is no such time.
fn gone(put: &Operation, operations: &[Operation]) -> u64 {
    if put.outcome == Kind::Fail {
        return put.answered.saturating_add(CREDIT_DELAY);
    }
    let later = operations.iter().filter(|other| {
        matches!(other.f.as_str(), "W4.put" | "W4.remove")
            && other.is_ok()
            && other.invoked > put.answered
            && text(other, "user") == text(put, "user")
            && text(other, "path") == text(put, "path")
    });
    let replaced = later.map(|other| other.returned.saturating_add(CREDIT_DELAY)).min().unwrap_or(u64::MAX);
    if put.outcome == Kind::Info { u64::MAX } else { replaced }
}

/// The history of one path.
#[derive(Default)]
struct Path {
    writes: Vec<Write>,
    reads: Vec<Read>,
    /// Uploads that are too short to identify by their content.
    small: Vec<(u64, Vec<u8>)>,
}

impl Path {
    fn read(&self, operation: &Operation, saw: ObservedContent) -> Read {
        let ObservedContent::Short(bytes) = &saw else { return read(operation, saw) };
        let same: Vec<u64> = self.small.iter().filter(|(_, own)| own == bytes).map(|(id, _)| *id).collect();
        if same.is_empty() {
            read(operation, saw)
        } else {
            Read { saw: ReadOutcome::OneOf(same), ..read(operation, saw) }
        }
    }
}

pub(super) fn check_files(operations: &[Operation]) -> Findings {
    files_of("W4 files", "W4.", false, operations)
}

/// Checks files that one session at a time writes. An earlier session's write must not replace a later one's.
pub(super) fn check_exclusive(operations: &[Operation]) -> Findings {
    let mut findings = files_of("W5 files of one session at a time", "W5.", true, operations);
    grown::check(operations, &mut findings);
    findings
}

fn files_of(checker: &str, prefix: &str, exclusive: bool, operations: &[Operation]) -> Findings {
    let mut findings = Findings::new(checker);
    let mut paths: BTreeMap<String, Path> = BTreeMap::new();
    let own = || operations.iter().filter_map(|operation| Some((operation, operation.f.strip_prefix(prefix)?)));
    let name = |operation| format!("{}{}", text(operation, "user"), text(operation, "path"));
    for (operation, what) in own() {
        let written = |content| Write { exclusive, ..write(operation, content) };
        let id = operation.asked["content"].as_u64();
        match what {
            "put" => {
                closed(operation, &mut findings);
                if operation.answer["resumed_at"].as_u64() > Some(0) {
                    findings.count("uploads that were resumed", 1);
                }
                let path = paths.entry(name(operation)).or_default();
                path.writes.push(written(id));
                let size = operation.asked["size"].as_u64().filter(|size| *size < HEAD as u64);
                path.small.extend(id.zip(size).map(|(id, size)| (id, content(id, size as usize))));
            }
            "remove" => paths.entry(name(operation)).or_default().writes.push(written(None)),
            _ => {}
        }
    }
    for (operation, _) in own().filter(|(operation, what)| *what == "read" && operation.is_ok()) {
        let path = paths.entry(name(operation)).or_default();
        match serde_json::from_value(operation.answer["saw"].clone()) {
            Ok(saw) => path.reads.push(path.read(operation, saw)),
            Err(error) => findings.unknown.push(format!("record {}: {error}", operation.index)),
        }
    }
    for (name, path) in &paths {
        files::check(name, &path.writes, &path.reads, &mut findings);
        let read = |of: fn(&ReadOutcome) -> bool| path.reads.iter().filter(|one| of(&one.saw)).count() as u64;
        findings.count("reads of whole contents", read(|saw| matches!(saw, ReadOutcome::Whole(_))));
        findings.count("reads of contents of a few bytes", read(|saw| matches!(saw, ReadOutcome::OneOf(_))));
        let stored = |one: &&Write| one.returned != u64::MAX && !one.failed && one.content.is_some();
        findings.count("uploads stored", path.writes.iter().filter(stored).count() as u64);
    }
    findings
}

/// Checks that no CLOSE succeeds after a failed WRITE.
pub(super) fn closed(put: &Operation, findings: &mut Findings) {
    if let Some(failed) = put.answer["after_failed_write"].as_str() {
        let what = format!("{}: closed with OK after a failed write: {failed}", text(put, "path"));
        findings.violated("F-close", put.returned, what);
    }
}

pub(super) fn write(operation: &Operation, content: Option<u64>) -> Write {
    Write {
        content,
        invoked: operation.invoked,
        returned: operation.returned,
        failed: operation.outcome == Kind::Fail,
        exclusive: false,
    }
}

pub(super) fn read(operation: &Operation, saw: ObservedContent) -> Read {
    let saw = match saw {
        ObservedContent::Absent => ReadOutcome::Absent,
        ObservedContent::Whole(content) => ReadOutcome::Whole(content),
        ObservedContent::Short(bytes) => ReadOutcome::Broken(format!("{} bytes that nobody wrote", bytes.len())),
        ObservedContent::Broken(what) => ReadOutcome::Broken(what),
    };
    Read { saw, invoked: operation.invoked, returned: operation.returned }
}
