//! Counts the situations that the quota workload (W4) must cover: quota scans while the user is logged in, and
//! concurrent changes to one file through several nodes.

use std::collections::BTreeMap;

use super::text;
use crate::check::Findings;
use crate::history::{Operation, Record};

/// The name of the counter of quota scans that finished while the user had a session. Only these test how a scan
/// synchronizes with nodes that are writing.
pub const SCANNED: &str = "scans committed of accounts in use";
/// The name of the counter of concurrent changes to the same file through two different nodes.
pub const CONCURRENT_CHANGES: &str = "changes of one name that met, through two nodes";
/// The ways in which clients change a file that they all write to. A run must include each.
pub const CHANGE_KINDS: [&str; 6] = ["put", "write", "append", "resize", "rename-over", "remove"];

pub(super) fn count(records: &[Record], operations: &[Operation], findings: &mut Findings) {
    scans(records, operations, findings);
    let shared = operations.iter().filter(|one| one.f == "W4.shared");
    let mut names: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for change in shared {
        let how = text(change, "how");
        findings.count(&format!("shared names: {how}"), u64::from(change.is_ok()));
        names.entry(text(change, "path")).or_default().push(change);
    }
    let met =
        |pair: &&[&Operation]| pair[1].invoked < pair[0].answered && pair[0].asked["node"] != pair[1].asked["node"];
    findings.count(CONCURRENT_CHANGES, names.values().map(|all| all.windows(2).filter(met).count() as u64).sum());
}

fn scans(records: &[Record], operations: &[Operation], findings: &mut Findings) {
    let accepted = operations.iter().filter(|one| one.f == "W4.scan" && one.is_ok()).count();
    findings.count("scans that were asked for", accepted as u64);
    // A session certainly existed from its first reply to its last request.
    let mut served: BTreeMap<u64, (&str, u64, u64)> = BTreeMap::new();
    let of_a_session = |one: &&Operation| one.f.starts_with("W4.") && one.is_ok() && one.asked.get("session").is_some();
    for one in operations.iter().filter(of_a_session) {
        let session = served.entry(one.session()).or_insert((text(one, "user"), one.returned, one.invoked));
        session.2 = session.2.max(one.invoked);
    }
    for scan in records.iter().filter(|record| record.f == "W4.scanned") {
        let (Some(from), Some(to)) = (scan.value["from_ns"].as_u64(), scan.value["to_ns"].as_u64()) else {
            findings.unknown.push(format!("record {}: when was the scan committed?", scan.index));
            continue;
        };
        let used =
            served.values().any(|(user, first, last)| scan.value["user"] == **user && *first <= from && to <= *last);
        findings.count(if used { SCANNED } else { "scans committed that may have been of idle accounts" }, 1);
    }
}
