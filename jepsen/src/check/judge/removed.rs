//! Checks that a node which is removed from the cluster but keeps running serves no more requests (workload W8).
//!
//! This applies from the reply to the removal command, because that command waits for the node's lease to end.

use serde_json::Value;

use crate::check::Findings;
use crate::history::Operation;

pub(super) fn check(operations: &[Operation], findings: &mut Findings) {
    for fault in operations.iter().filter(|one| one.f.starts_with("nemesis.") && one.is_ok()) {
        let several = fault.answer["removed"].as_array();
        for machine in several.map_or(std::slice::from_ref(&fault.answer), Vec::as_slice) {
            one_machine(machine, operations, findings);
        }
    }
}

fn one_machine(machine: &Value, operations: &[Operation], findings: &mut Findings) {
    let number = |name: &str| machine[name].as_u64();
    let (Some(node), Some(from), Some(to)) = (number("node"), number("removed_ns"), number("killed_ns")) else {
        return;
    };
    findings.count("machines that went on when they were removed", 1);
    // Skip W6, which retries on another node if the first does not reply.
    let asked = operations.iter().filter(|one| one.asked["node"] == node && !one.f.starts_with("W6."));
    for one in asked.filter(|one| (from..to).contains(&one.invoked)) {
        findings.count("operations asked of removed machines", 1);
        if one.is_ok() && one.returned <= to {
            let late = (one.invoked - from) / 1_000_000;
            let text = format!("node {node}, {late} ms behind the reply to its removal: {} {}", one.f, one.answer);
            findings.violated("M-removed", one.invoked, text);
        }
    }
}
