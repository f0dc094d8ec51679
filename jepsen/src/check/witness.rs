//! An O(n log n) linearizability checker that uses the log index in each reply as a witness.
//!
//! A replay in index order must give the same replies, and that order must respect real time. The check is sound if the
//! server reports true indices.

use std::collections::HashSet;

use super::linear::Model;
use super::{Findings, Violation};

/// An operation with a known log index.
#[derive(Clone, Debug)]
pub struct IndexedCall<Op> {
    pub op: Op,
    /// The Raft log index at which a change was applied, or at which a read saw the state.
    pub at: u64,
    pub writes: bool,
    pub invoked: u64,
    /// The time of the reply, or `u64::MAX` for a change that got no reply but whose log index is known from a later
    /// read.
    pub returned: u64,
}

/// The maximum number of changes to one key that the checker can handle in one Raft log entry. The order within an
/// entry is unknown, so the checker tries every permutation.
const MAX_CHANGES_PER_ENTRY: usize = 6;

/// Checks that the calls on one key are linearizable in the order of their log indices. `key` and `show` are used to
/// describe violations.
pub fn check<M: Model>(
    model: &M,
    key: &str,
    calls: &[IndexedCall<M::Op>],
    show: impl Fn(&M::Op, &M::State) -> String,
    findings: &mut Findings,
) {
    findings.checked += calls.len() as u64;
    findings.violations.extend(check_real_time(key, calls));
    let mut order: Vec<&IndexedCall<M::Op>> = calls.iter().collect();
    order.sort_by_key(|call| (call.at, !call.writes, call.invoked));
    // More than one only after changes in one entry whose order the answers leave open.
    let mut states = vec![model.initial()];
    let mut rest = order.as_slice();
    while let Some(first) = rest.first() {
        let together = rest.iter().take_while(|call| call.writes && call.at == first.at).count();
        if together > MAX_CHANGES_PER_ENTRY {
            findings.unknown.push(format!("{key}: {together} changes in entry {}", first.at));
            return;
        }
        let group = &rest[..together.max(1)];
        rest = &rest[group.len()..];
        let mut next = HashSet::new();
        for state in &states {
            every_order(model, state, group, &mut next);
        }
        if next.is_empty() {
            let text = format!("{key}, log index {}: {}", first.at, show(&first.op, &states[0]));
            findings.violated("witness", first.invoked, text);
            return;
        }
        states = next.into_iter().collect();
    }
}

/// Applies the calls in `group` to `state` in every order that the model allows, and adds the resulting states to
/// `found`.
fn every_order<M: Model>(model: &M, state: &M::State, group: &[&IndexedCall<M::Op>], found: &mut HashSet<M::State>) {
    if group.is_empty() {
        found.insert(state.clone());
    }
    for at in 0..group.len() {
        if let Some(next) = model.step(state, &group[at].op) {
            let others: Vec<_> =
                group.iter().enumerate().filter(|(other, _)| *other != at).map(|(_, call)| *call).collect();
            every_order(model, &next, &others, found);
        }
    }
}

/// Checks real-time order. If A returned before B began, B's index is at least A's, and greater if B is a change.
fn check_real_time<Op>(key: &str, calls: &[IndexedCall<Op>]) -> Vec<Violation> {
    let mut by_return: Vec<&IndexedCall<Op>> = calls.iter().filter(|call| call.returned != u64::MAX).collect();
    by_return.sort_by_key(|call| call.returned);
    let mut by_invocation: Vec<&IndexedCall<Op>> = calls.iter().collect();
    by_invocation.sort_by_key(|call| call.invoked);
    let mut returned = by_return.into_iter().peekable();
    let mut highest = 0;
    let mut found = Vec::new();
    for call in by_invocation {
        while let Some(before) = returned.next_if(|before| before.returned < call.invoked) {
            highest = highest.max(before.at);
        }
        if call.at < highest || (call.writes && highest != 0 && call.at == highest) {
            let text =
                format!("{key}: answered at index {} although index {highest} had been answered before", call.at);
            found.push(Violation { rule: "witness-time", text, at_ns: call.invoked });
        }
    }
    found
}
