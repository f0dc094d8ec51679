//! Counts the injected faults, and finds the periods in which checkers must allow for them.

use serde_json::Value;

use crate::check::Findings;
use crate::history::{Kind, Operation, Record};
use crate::stall::STALL;

/// The name of the record that lists a run's planned faults.
pub const FAULTS: &str = "run.faults";

/// The period of a fault or of a machine stall.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disturbance {
    pub name: String,
    pub from: u64,
    /// When the fault was undone or the stall ended, or `u64::MAX` if the run ended first.
    pub to: u64,
    /// When the effects of the fault or stall are over, because leases have expired or the cluster has recovered.
    pub settled: u64,
}

/// How long a fault's effects may last, in nanoseconds.
const AFTER_FAULT: u64 = 20_000_000_000;
/// How long the last fault's effects may persist once all nodes are ready again, in nanoseconds.
const AFTER_RECOVERY: u64 = 3_000_000_000;
/// How long the effects of a stall of the test machine may last, in nanoseconds. The nodes only have to work off their
/// backlog.
const AFTER_STALL: u64 = 2_000_000_000;

/// Returns the time at which all nodes were ready after the last fault.
pub(super) fn recovered(operations: &[Operation]) -> Option<u64> {
    operations.iter().filter(|one| one.f == "nemesis.recover" && one.is_ok()).map(|one| one.returned).max()
}

/// Returns the periods of a history's faults and machine stalls.
pub fn disturbances(records: &[Record], operations: &[Operation]) -> Vec<Disturbance> {
    let stalls = records.iter().filter(|record| record.f == STALL).map(|record| {
        let ns = record.value["ms"].as_u64().unwrap_or(0) * 1_000_000;
        let (from, to) = (record.time.saturating_sub(ns), record.time);
        Disturbance { name: STALL.to_owned(), from, to, settled: to + AFTER_STALL }
    });
    let recovered = recovered(operations);
    let settled = |to: u64| {
        let rest = recovered.filter(|at| *at >= to).map_or(u64::MAX, |at| at + AFTER_RECOVERY);
        rest.min(to.saturating_add(AFTER_FAULT))
    };
    let faults = operations.iter().filter_map(|operation| Some((operation.f.strip_prefix("nemesis.")?, operation)));
    faults
        .filter(|(_, operation)| operation.outcome != Kind::Fail)
        .map(|(name, operation)| {
            let (from, to) = (operation.invoked, operation.answered);
            Disturbance { name: name.to_owned(), from, to, settled: settled(to) }
        })
        .chain(stalls)
        .collect()
}

/// The name of the counter of node freezes during which sessions on other nodes took all of a user's session slots,
/// including the frozen session's. Only such freezes can expose a node that serves after its lease has expired.
pub const ALL_TAKEN: &str = "of them while others had all slots";
/// The name of the fault that freezes a node while it serves a user with a session limit.
pub const HOLDER: &str = "pause-holder";
const TAKEOVERS: &str = "pauses of a slot holder while another served";

/// Counts the faults in a history. If a fault could not be injected or undone, the run's verdict becomes "unknown".
pub(super) fn check(records: &[Record], operations: &[Operation]) -> Findings {
    let mut findings = Findings::new("faults");
    for stall in records.iter().filter(|record| record.f == STALL) {
        findings.count("milliseconds in which the machine stood still", stall.value["ms"].as_u64().unwrap_or(0));
    }
    for operation in operations {
        let Some(name) = operation.f.strip_prefix("nemesis.") else { continue };
        findings.checked += 1;
        match operation.outcome {
            Kind::Ok => findings.count(name, 1),
            Kind::Info => findings.unknown.push(format!("{name}: {}", operation.answer)),
            _ => findings.count("no target", 1),
        }
        if operation.answer["another_served_and_a_request_waited"] == true {
            findings.count(TAKEOVERS, 1);
        }
        if operation.answer["others_had_all_slots"] == true {
            findings.count(ALL_TAKEN, 1);
        }
        match operation.answer["process_saw_it"].as_bool() {
            Some(true) => findings.count("clocks turned that the node's log shows", 1),
            Some(false) => {
                findings.unknown.push(format!("{name}: the node's log goes by another clock: {}", operation.answer))
            }
            None => {}
        }
        if name == "flipped-bits" && operation.is_ok() {
            flipped(operation, &mut findings);
        }
        if operation.answer["leader"] == true {
            findings.count("faults of the leader", 1);
        }
        if name == "fast-restart" && unnoticed(&operation.answer) {
            findings.count("restarts of the leader within an election timeout", 1);
        }
    }
    super::removed::check(operations, &mut findings);
    let wanted = records.iter().filter(|record| record.f == FAULTS).filter_map(|record| record.value.as_array());
    let made = operations.iter().any(|operation| operation.f.strip_prefix("nemesis.") == Some(HOLDER));
    if made || wanted.flatten().any(|name| name == HOLDER) {
        findings.require(ALL_TAKEN, 1);
    }
    findings
}

/// The minimum election timeout. A follower starts an election 300 to 500 ms after its leader's last message.
const ELECTION_MS: u64 = 300;

/// Returns whether a leader's restart was too quick for its followers to notice. That is the case if the Raft term did
/// not change, or if the leader was down for less than an election timeout.
fn unnoticed(restart: &Value) -> bool {
    let same = restart["term"].is_u64() && restart["term"] == restart["term_after"];
    same || restart["down_ms"].as_u64().is_some_and(|down| down < ELECTION_MS)
}

/// Checks how a node reacted to flipped bits in its files. If it exited, its error message must mention the damage.
/// Damage to the archive is no reason to exit.
///
/// Other checks cover a node that keeps running, whether it is unharmed or rejected by its peers.
fn flipped(operation: &Operation, findings: &mut Findings) {
    let said = operation.answer["said"].as_str().unwrap_or_default();
    let refused = operation.answer["refused"] == true;
    if operation.answer["flipped"][0].as_str().is_some_and(|file| file.starts_with("history/")) {
        findings.count("damaged archives", 1);
        if refused {
            findings.violated("H-survives", operation.returned, format!("a damaged archive ended its node: {said}"));
        }
        return;
    }
    let what = match (refused, operation.answer["ready"] == true) {
        (true, _) => "damaged files that the node refused",
        (false, false) => "damaged files with which the node did not become ready",
        (false, true) => "damaged files that harmed nothing",
    };
    findings.count(what, 1);
    let names_it = ["damaged", "data/"].iter().any(|word| said.contains(word));
    let by_signal = operation.answer.get("code").is_some_and(Value::is_null);
    if refused && (by_signal || !names_it) {
        let how = if by_signal { "a signal ended the node" } else { "the node ended" };
        let text = format!("{} has flipped bits; {how} with: {said}", operation.answer["flipped"]);
        findings.violated("C-reason", operation.returned, text);
    }
}

/// Returns whether a fault or its effects overlap the period from `from` to `to`.
pub(super) fn disturbed(faults: &[Disturbance], from: u64, to: u64) -> bool {
    faults.iter().any(|fault| fault.from <= to && from <= fault.settled)
}
