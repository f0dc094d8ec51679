//! Checks that a user's working sessions never exceed `max_sessions` (protocol promise P1).

use std::collections::BTreeMap;

use super::{Violation, holds};
use crate::{State, Username};

/// Checks that no user exceeds `max_sessions`. Sessions that are terminated but not yet closed are left out, because
/// they can no longer complete an operation.
pub fn sessions_within_limit(state: &State) -> Result<(), Violation> {
    let mut slots: BTreeMap<&Username, u64> = BTreeMap::new();
    for session in state.live_sessions().filter(|session| state.session_cut(session).is_none()) {
        *slots.entry(&session.username).or_default() += u64::from(session.slots);
    }
    slots.into_iter().try_for_each(|(username, slots)| {
        let limit = state.user(username).map_or(0, |user| user.max_sessions);
        let within = limit == 0 || slots <= u64::from(limit);
        holds("sessions_within_limit", within, || format!("{username} has {slots} slots of {limit}"))
    })
}
