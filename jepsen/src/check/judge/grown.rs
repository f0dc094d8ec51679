//! Checks the files that workload W5 writes in place, one chunk at a time.
//!
//! Data must persist once its sync or close is acknowledged, even through a power cut. A file that a later session
//! resumed must hold its chunks in order.

use std::collections::{BTreeMap, BTreeSet};

use super::text;
use crate::check::Findings;
use crate::content::GrowthProgress;
use crate::history::Operation;

/// The name of the counter of successful `fsync` requests on partly written files.
pub const SYNCED: &str = "parts synced at their names";
/// The counter of files that one session began and another completed.
pub const RESUMED: &str = "files that were resumed and are whole";

pub(super) fn check(operations: &[Operation], findings: &mut Findings) {
    let mut files: BTreeMap<u64, (Vec<&Operation>, Vec<&Operation>)> = BTreeMap::new();
    for operation in operations.iter().filter(|one| matches!(one.f.as_str(), "W5.sync" | "W5.look") && one.is_ok()) {
        let file = files.entry(operation.asked["content"].as_u64().unwrap_or(0)).or_default();
        if operation.f == "W5.sync" { file.0.push(operation) } else { file.1.push(operation) }
    }
    let upto = |sync: &Operation| sync.asked["upto"].as_u64().unwrap_or(0);
    for (syncs, looks) in files.values() {
        findings.count(SYNCED, syncs.iter().filter(|sync| text(sync, "how") == "fsync").count() as u64);
        let sessions: BTreeSet<u64> = syncs.iter().map(|sync| sync.process).collect();
        for look in looks {
            findings.checked += 1;
            let seen: GrowthProgress = match serde_json::from_value(look.answer.clone()) {
                Ok(seen) => seen,
                Err(error) => {
                    findings.unknown.push(format!("record {}: {error}", look.index));
                    continue;
                }
            };
            let before = syncs.iter().filter(|sync| sync.returned < look.invoked);
            let promised = before.map(|sync| upto(sync)).max().unwrap_or(0);
            let (path, size) = (text(look, "path"), look.asked["size"].as_u64().unwrap_or(0));
            if seen.good < promised || seen.length.unwrap_or(0) > size {
                let is = seen.length.map_or("is absent".to_owned(), |length| format!("has {length} bytes"));
                let what =
                    format!("{path}: {promised} bytes of {size} were synced, it {is}, {} of them good", seen.good);
                findings.violated("F-synced", look.invoked, what);
            }
            findings.count(RESUMED, u64::from(sessions.len() > 1 && seen.good == size && promised == size));
        }
    }
}
