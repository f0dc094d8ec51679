//! Parses the workloads' records in a history and passes them to the checkers.

mod balanced;
mod events;
mod faults;
mod grown;
mod in_use;
mod protocols;
mod removed;
mod revocation;
mod slots;
mod storage;

pub use faults::{ALL_TAKEN, Disturbance, FAULTS, HOLDER, disturbances};
pub use protocols::PROTOCOLS;

use anyhow::Result;

use super::linear::Budget;
use super::{Findings, JUDGED_AT_REST, archive, cluster, users};
use crate::history::{Operation, Record, pair};
use crate::workload::quota::folder::OBSERVER;

/// The name of the history records which report that the run could not continue, or that the cluster did not recover.
/// Such a record makes the run's verdict "unknown".
pub const PROBLEM: &str = "run.problem";
/// The name of the history records that report a violation found after all faults were undone. Their value has the
/// fields `rule` and `text`.
pub const BROKEN: &str = "run.broken";
/// The name of the record that marks a run on an object store, where no file grows in place.
pub const ON_A_STORE: &str = "run.store";
/// The rules that a [`BROKEN`] record may name. The workloads check them after all faults are undone.
const FINAL_RULES: [&str; 2] = ["S-live", "R-live"];

/// Runs all checkers on a history. Workloads that did not run get no findings.
pub fn check_history(records: &[Record], budget: Budget) -> Result<Vec<Findings>> {
    let operations = pair(records)?;
    // A run below these minimum counts tested too little, and is unknown.
    let min = |mut findings: Findings, what: &str, number: u64| {
        findings.require(what, number);
        findings
    };
    let ran = |prefix: &str| operations.iter().any(|operation: &Operation| operation.f.starts_with(prefix));
    let succeeded =
        |f: &str| operations.iter().filter(|operation| operation.f == f && operation.is_ok()).count() as u64;
    let at_rest = u64::from(faults::recovered(&operations).is_some());
    let mut always = min(cluster::check(records), "states compared", 1);
    if succeeded("nemesis.behind") > 2 {
        always.require("snapshots installed", 1);
    }
    let mut all = vec![always, faults::check(records, &operations), recovery(records)];
    if ran("W1.") {
        let mut findings = min(users::check(&operations, budget), "logins", 10);
        [users::OVER_REST, users::OVER_GRPC, users::BALANCED].into_iter().for_each(|way| findings.require(way, 1));
        all.push(findings);
    }
    if ran("W2.") {
        let findings = min(slots::check(records, &operations), "sessions that served", 10);
        all.push(min(min(findings, "refusals judged", 5), JUDGED_AT_REST, at_rest));
    }
    if ran("W3.") {
        let findings = min(revocation::of(records, &operations), "sessions alive at a revocation", 3);
        let mut findings = min(findings, "revocations with nothing disturbed", 1);
        if at_rest > 0 {
            let behind_relays = findings.counts.get("readers behind a relay").is_some_and(|number| *number > 0);
            findings.require(revocation::READERS, u64::from(!behind_relays));
            // A client's connection is found by its address, which a relay hides.
            let ways = revocation::REVOCATION_KINDS.iter().filter(|way| !behind_relays || **way != "kick");
            ways.for_each(|way| findings.require(&format!("revoked by: {way}"), 1));
        }
        all.push(findings);
    }
    if ran("W4.") {
        all.push(min(min(storage::check_quota(records, &operations), "samples", 20), "refusals judged", 3));
        let quota = all.last_mut().expect("just pushed");
        quota.require(JUDGED_AT_REST, at_rest);
        quota.require("times that the ledger was read beside the storage", 3);
        in_use::count(records, &operations, quota);
        if at_rest > 0 {
            // The fault-free period after the recovery is long enough for each of these.
            quota.require(in_use::SCANNED, 1);
        }
        // W11 records its operations as W4 does, but changes no file in place.
        let of_w11 = |one: &Operation| text(one, "user") == OBSERVER;
        if at_rest > 0 && operations.iter().any(|one| one.f.starts_with("W4.") && !of_w11(one)) {
            quota.require(in_use::CONCURRENT_CHANGES, 1);
            in_use::CHANGE_KINDS.iter().for_each(|way| quota.require(&format!("shared names: {way}"), 1));
        }
        if operations.iter().any(of_w11) {
            let stored = operations.iter().filter(|one| of_w11(one) && one.f == "W4.put" && one.is_ok());
            quota.count("uploads into the shared folder", stored.count() as u64);
            quota.require("uploads into the shared folder", 10);
        }
        all.push(min(storage::check_files(&operations), "uploads stored", 10));
    }
    if ran("W5.") {
        let findings = min(storage::check_exclusive(&operations), "uploads stored", 10);
        let grows = u64::from(records.iter().all(|record| record.f != ON_A_STORE));
        let findings = min(findings, grown::SYNCED, 3 * grows);
        all.push(min(findings, grown::RESUMED, at_rest * grows));
    }
    if ran("W6.") {
        all.push(min(min(events::of(records, &operations), "changes", 20), "repetitions answered", 3));
    }
    if ran("W10.") {
        let findings = min(balanced::of(records, &operations), "uploads stored", 20);
        all.push(min(findings, "uploads judged for slots", 5));
    }
    all.extend(protocols::check(records, &operations));
    all.extend(archive::check(records, &operations));
    Ok(all)
}

/// Collects the violations that the workloads recorded after all faults were undone. A recorded failure of the test
/// harness itself makes the result undecided.
fn recovery(records: &[Record]) -> Findings {
    let mut findings = Findings::new("recovery");
    findings.checked = 1;
    for record in records {
        if record.f == PROBLEM {
            findings.unknown.push(record.value.as_str().unwrap_or_default().to_owned());
        } else if record.f == BROKEN {
            let text = record.value["text"].as_str().unwrap_or_default();
            match FINAL_RULES.iter().find(|rule| record.value["rule"] == **rule) {
                Some(rule) => findings.violated(rule, record.time, text),
                None => findings.unknown.push(format!("record {}: no such rule: {text}", record.index)),
            }
        }
    }
    findings
}

/// Returns a string field of an operation's request.
fn text<'a>(operation: &'a Operation, name: &str) -> &'a str {
    operation.asked[name].as_str().unwrap_or_default()
}
