//! Extracts the operations of the revocation workload (W3) from a history, and checks them.

use super::faults::{Disturbance, disturbances, disturbed};
use super::text;
use crate::check::Findings;
use crate::check::revocation::{AcknowledgedOp, LateBytes, Revocation, check, received};
use crate::history::{Operation, Record};

/// The kinds of revocation. A run must include each.
pub const REVOCATION_KINDS: [&str; 7] = ["disable", "delete", "password", "key", "permissions", "limit", "kick"];
/// The name of the counter of stalled downloads that were checked for bytes arriving after a revocation was
/// acknowledged.
pub const READERS: &str = "stalled readers judged";

pub(super) fn of(records: &[Record], operations: &[Operation]) -> Findings {
    let mut findings = Findings::new("W3 revocation");
    let own = operations.iter().filter(|operation| operation.f.starts_with("W3.") && operation.is_ok());
    let (revokes, others): (Vec<&Operation>, Vec<&Operation>) = own.partition(|operation| operation.f == "W3.revoke");
    let faults = disturbances(records, operations);
    let revocations: Vec<Revocation> = revokes
        .into_iter()
        .map(|one| Revocation {
            user: text(one, "user").to_owned(),
            invoked: one.invoked,
            returned: one.returned,
            unconfirmed: serde_json::from_value(one.answer["unconfirmed"].clone()).unwrap_or_default(),
            disturbed: disturbed(&faults, one.invoked, one.returned),
            only: one.asked["only"].as_u64(),
            keeps: one.asked["keeps"].as_u64().unwrap_or(0),
            bars: one.asked["bars"].as_bool().unwrap_or(true),
        })
        .collect();
    let acknowledged: Vec<AcknowledgedOp> = others
        .into_iter()
        .map(|one| AcknowledgedOp {
            user: text(one, "user").to_owned(),
            node: one.asked["node"].as_u64().unwrap_or(0),
            session: one.process,
            invoked: one.invoked,
            login: one.f == "W3.login",
        })
        .collect();
    check(&revocations, &acknowledged, &mut findings);
    for revoke in operations.iter().filter(|one| one.f == "W3.revoke" && one.is_ok()) {
        findings.count(&format!("revoked by: {}", text(revoke, "how")), 1);
    }
    stalled(records, &revocations, &faults, &mut findings);
    findings
}

/// Checks that clients with a stalled download received no more bytes after their revocation was acknowledged.
///
/// Skips downloads that overlapped a fault, because the kernel still delivers the queued data of a killed or frozen
/// process.
fn stalled(records: &[Record], revocations: &[Revocation], faults: &[Disturbance], findings: &mut Findings) {
    for record in records.iter().filter(|record| record.f == "W3.received") {
        let number = |name: &str| record.value[name].as_u64().unwrap_or(0);
        let is = |name: &str| record.value[name] == true;
        findings.count("readers behind a relay", u64::from(!is("direct")));
        if !is("direct") || !is("stalled") || disturbed(faults, number("from_ns"), record.time) {
            continue;
        }
        let one = LateBytes {
            user: record.value["user"].as_str().unwrap_or_default().to_owned(),
            node: number("node"),
            session: number("session"),
            at_ns: record.time,
            bytes: number("later").saturating_sub(number("at_reply")),
        };
        let judged = received(revocations, &one, findings);
        findings.count(READERS, u64::from(judged));
        if let Some(protocol) = record.value["protocol"].as_str() {
            findings.count(&format!("{READERS} over {protocol}"), u64::from(judged));
        }
    }
}
