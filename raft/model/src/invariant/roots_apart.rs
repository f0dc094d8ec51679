//! Checks that no home lies inside a home that has a quota, and that only read-only users have a home above one
//! (protocol rule 4.1).

use super::{Violation, holds};
use crate::{AccountId, State, rights};

/// Checks that no home with a quota contains another home or lies inside a writable one. The lookup relies on a
/// folder's descendants being contiguous in sort order.
pub fn roots_apart(state: &State) -> Result<(), Violation> {
    let used = &state.indices.used_roots;
    let is_written =
        |account: &AccountId| state.users_of_account(*account).any(|user| rights::allow_changes(&user.permissions));
    state.indices.limited_roots.keys().try_for_each(|limited| {
        let above = limited.ancestors().find(|above| used.get(above).is_some_and(is_written));
        let inside = used.range(limited.first_inside()..).next().filter(|(other, _)| limited.contains(other));
        let other = above.or_else(|| inside.map(|(other, _)| other.clone()));
        holds("roots_apart", other.is_none(), || format!("{limited} and {other:?}"))
    })
}
