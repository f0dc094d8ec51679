//! Checks the invariants of every workload: one leader per term, equal states, no panic, and no leak of descriptors or
//! memory.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Findings;
use crate::history::Record;

/// The name of the history records that hold a [`View`], the cluster status that a node reported.
pub const VIEW: &str = "cluster.view";
/// The name of the history records that hold a node's [`Resources`].
pub const RESOURCES: &str = "cluster.resources";
/// The name of the history records that hold a panic message from a node's log.
pub const PANIC: &str = "cluster.panic";

/// The name of the record that counts installed snapshots.
pub const SNAPSHOTS: &str = "cluster.snapshots";

/// The name of the history records that hold the [`Exit`] of a node's process.
pub const EXIT: &str = "cluster.exit";

/// The exit of a node's process that the suite did not kill.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    pub node: u64,
    pub start: u64,
    pub status: String,
    /// Whether the exit code was 0.
    pub well: bool,
    /// Why the exit was allowed, if it was: `asked` for a requested shutdown, or the name of an injected disk fault.
    pub excuse: Option<String>,
}

/// The cluster status that one node reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    pub node: u64,
    /// How many times this node's process has been started in this run.
    pub start: u64,
    pub term: u64,
    pub leader: Option<u64>,
    pub applied: u64,
    /// The hash of the replicated state at the log index `applied`.
    pub hash: Option<String>,
    /// The time of the request, in nanoseconds since the run began. Replies to overlapping requests may be reordered.
    #[serde(default)]
    pub asked_ns: u64,
}

/// The highest Raft term or applied index that one node has reported over time. It detects a value that goes backwards.
#[derive(Default)]
struct RunningMax {
    /// One `(time, value)` pair for each reply that raised the maximum, in increasing order.
    steps: Vec<(u64, u64)>,
}

impl RunningMax {
    /// Records `value`, which was requested from a node at time `asked` and received at time `answered`.
    ///
    /// If the node had reported a higher value before `asked`, the value went backwards. Returns that earlier maximum
    /// in this case.
    fn take(&mut self, asked: u64, answered: u64, value: u64) -> Option<u64> {
        let before = self.steps.partition_point(|(at, _)| *at < asked);
        let max = before.checked_sub(1).map(|at| self.steps[at].1);
        if self.steps.last().is_none_or(|(_, last)| *last < value) {
            self.steps.push((answered, value));
        }
        max.filter(|max| value < *max)
    }
}

/// The resource usage of an idle node, before the workloads or after the recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    pub node: u64,
    pub start: u64,
    pub descriptors: u64,
    pub resident_kib: u64,
}

/// How many more file descriptors an idle node may hold after a run than before it. Some slack is needed because peer
/// connections come and go.
const MAX_EXTRA_DESCRIPTORS: u64 = 10;
/// The allowed growth of an idle node's memory, in KiB.
///
/// Password hashing retains 76 MiB, and the log store caches up to 64 MiB. The rest is for records, events, replies and
/// allocator overhead. The measured growth was 92 MiB after 170 s of all workloads, plus 3 MiB a minute.
const MAX_GROWTH_KIB: u64 = 256 << 10;

/// Checks the cluster statuses, resource usage, exits and panics that a history records.
pub fn check(records: &[Record]) -> Findings {
    let mut findings = Findings::new("C0 always");
    let mut views = Vec::new();
    let mut resources: Vec<Resources> = Vec::new();
    for record in records.iter().filter(|record| record.process == 0) {
        let read = match record.f.as_str() {
            VIEW => serde_json::from_value(record.value.clone()).map(|view: View| views.push((record.time, view))),
            RESOURCES => serde_json::from_value(record.value.clone()).map(|one| resources.push(one)),
            SNAPSHOTS => {
                findings.count("snapshots installed", record.value.as_u64().unwrap_or(0));
                Ok(())
            }
            EXIT => {
                serde_json::from_value(record.value.clone()).map(|exit| check_exit(record.time, &exit, &mut findings))
            }
            PANIC => {
                findings.violated("C-panic", record.time, record.value.to_string());
                Ok(())
            }
            _ => Ok(()),
        };
        if let Err(error) = read {
            findings.unknown.push(format!("record {}: {error}", record.index));
        }
    }
    check_views(&views, &mut findings);
    check_resources(&resources, &mut findings);
    findings
}

/// Checks the exit of a node's process. The node must have exited cleanly on request, or after an injected disk fault.
fn check_exit(at: u64, exit: &Exit, findings: &mut Findings) {
    let Exit { node, start, status, .. } = exit;
    match exit.excuse.as_deref() {
        None => findings.violated("C-exit", at, format!("node {node}, start {start}, ended by itself: {status}")),
        Some("asked") if exit.well => findings.count("ends asked for", 1),
        Some("asked") => findings.violated(
            "C-exit",
            at,
            format!("node {node}, start {start}, was asked to end and did so with {status}"),
        ),
        Some(fault) => findings.count(&format!("ends by {fault}"), 1),
    }
}

fn check_views(views: &[(u64, View)], findings: &mut Findings) {
    findings.checked += views.len() as u64;
    let mut leaders: BTreeMap<u64, u64> = BTreeMap::new();
    let mut hashes: BTreeMap<u64, (&str, u64)> = BTreeMap::new();
    let mut terms: BTreeMap<u64, RunningMax> = BTreeMap::new();
    let mut applied: BTreeMap<(u64, u64), RunningMax> = BTreeMap::new();
    for (at, view) in views {
        if let Some(leader) = view.leader {
            let first = *leaders.entry(view.term).or_insert(leader);
            if first != leader {
                let text = format!("term {} has leaders {first} and {leader} (says node {})", view.term, view.node);
                findings.violated("C-leader", *at, text);
            }
        }
        if let Some(hash) = &view.hash {
            let (first, whose) = hashes.entry(view.applied).or_insert((hash, view.node));
            if *first != hash {
                let text = format!("index {}: nodes {whose} and {} have different states", view.applied, view.node);
                findings.violated("C-hash", *at, text);
            }
            findings.count("states compared", u64::from(*whose != view.node));
        }
        // Histories from earlier versions lack the time of the request.
        let asked = if view.asked_ns == 0 { *at } else { view.asked_ns };
        if let Some(term) = terms.entry(view.node).or_default().take(asked, *at, view.term) {
            findings.violated("C-term", *at, format!("node {}: term {} after {term}", view.node, view.term));
        }
        if let Some(index) = applied.entry((view.node, view.start)).or_default().take(asked, *at, view.applied) {
            findings.violated("C-applied", *at, format!("node {}: applied {} after {index}", view.node, view.applied));
        }
    }
    findings.count("terms", leaders.len() as u64);
}

/// Checks the nodes for leaked file descriptors and memory.
///
/// The baseline is the highest usage of any node before the workloads began. A node's own earlier usage would not do,
/// because it may have become the leader, which has more connections.
fn check_resources(resources: &[Resources], findings: &mut Findings) {
    let mut first: BTreeMap<u64, &Resources> = BTreeMap::new();
    for one in resources {
        first.entry(one.node).or_insert(one);
    }
    let max = |of: fn(&Resources) -> u64| first.values().map(|one| of(one)).max().unwrap_or(0);
    let (baseline, small) = (max(|one| one.descriptors), max(|one| one.resident_kib));
    for now in resources {
        if now.descriptors > baseline + MAX_EXTRA_DESCRIPTORS {
            let text = format!("node {}: {} descriptors at rest, at most {baseline} before", now.node, now.descriptors);
            findings.violated("C-descriptors", 0, text);
        }
        let grown = now.resident_kib.saturating_sub(small);
        findings.count("MiB by which nodes had grown at rest", grown >> 10);
        if grown > MAX_GROWTH_KIB {
            let text = format!("node {}: {} KiB resident at rest, at most {small} before", now.node, now.resident_kib);
            findings.violated("C-memory", 0, text);
        }
    }
}
