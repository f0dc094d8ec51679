//! Checks that no root lies inside a root that has a quota, and that only read-only users have a home above one
//! (protocol rules 4.1 and 17.1).

use super::{Violation, holds};
use crate::{Account, State, rights};

/// Compares each root of a user or a folder with the roots above it.
pub fn roots_apart(state: &State) -> Result<(), Violation> {
    let is_written = |row: &Account| {
        state.folders_in(&row.root).next().is_some()
            || state.users_of_account(row.id).any(|user| rights::allow_changes(&user.permissions))
    };
    state.accounts().filter(|row| state.is_account_used(row)).try_for_each(|inner| {
        let mut above = inner.root.ancestors().filter_map(|root| state.account_by_root(&root));
        let outer = above.find(|outer| outer.is_limited() || inner.is_limited() && is_written(outer));
        holds("roots_apart", outer.is_none(), || format!("{} and {:?}", inner.root, outer.map(|row| &row.root)))
    })
}
