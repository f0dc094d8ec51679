//! Counts the acknowledged operations by protocol. A workload in which a planned protocol did nothing is undecided.

use crate::check::Findings;
use crate::history::{Operation, Record};

/// The name of the record that lists a run's planned protocols.
pub const PROTOCOLS: &str = "run.protocols";

/// The workloads that mix protocols, each with an operation that must succeed over every protocol.
const REQUIRED: [(&str, &str); 4] = [("W2.", "ask"), ("W3.", "ask"), ("W4.", "put"), ("W4.", "read")];

/// Returns `None` for a history from before protocols were recorded.
pub(super) fn check(records: &[Record], operations: &[Operation]) -> Option<Findings> {
    let planned = records.iter().find(|record| record.f == PROTOCOLS)?.value.as_array()?;
    let mut findings = Findings::new("protocols");
    for operation in operations {
        let Some(protocol) = operation.asked["protocol"].as_str() else { continue };
        findings.checked += 1;
        findings.count(&format!("{} over {protocol}", operation.f), u64::from(operation.is_ok()));
    }
    let ran = |workload: &str| operations.iter().any(|operation| operation.f.starts_with(workload));
    for (workload, name) in REQUIRED.into_iter().filter(|(workload, _)| ran(workload)) {
        for protocol in planned.iter().filter_map(|protocol| protocol.as_str()) {
            findings.require(&format!("{workload}{name} over {protocol}"), 1);
        }
    }
    Some(findings)
}
