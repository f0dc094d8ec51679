//! Checks that each quota account's session count for a live node equals the node's sessions and visits in it.

use std::collections::BTreeMap;

use super::{Violation, holds};
use crate::State;

const NAME: &str = "holders_count_sessions";

pub fn holders_count_sessions(state: &State) -> Result<(), Violation> {
    let mut open = BTreeMap::new();
    for session in state.live_sessions() {
        *open.entry((session.account, session.id.node, session.id.epoch)).or_insert(0_u32) += 1;
    }
    for visit in state.visits() {
        let (node, epoch) = (visit.session.node, visit.session.epoch);
        if state.epoch_alive(node, epoch) {
            *open.entry((visit.account, node, epoch)).or_insert(0) += 1;
        } else {
            holds(NAME, state.dead_epochs.get(&epoch).is_some(), || format!("{visit:?} will never be deleted"))?;
        }
    }
    for row in state.accounts() {
        for ((node, epoch), holder) in row.holders.iter().filter(|(key, _)| state.epoch_alive(key.0, key.1)) {
            let count = open.remove(&(row.id, *node, *epoch)).unwrap_or(0);
            holds(NAME, count == holder.sessions, || {
                format!("account {}: node {node} counts {} sessions, {count} are open", row.id, holder.sessions)
            })?;
        }
    }
    holds(NAME, open.is_empty(), || format!("sessions without a holder: {open:?}"))
}
