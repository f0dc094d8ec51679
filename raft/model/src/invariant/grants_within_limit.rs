//! Checks that usage plus reserved quota, including that of nodes that lost their lease, stays within the limit
//! (protocol rule 4.1).

use super::{Violation, holds};
use crate::{Account, Amount, State};

/// Checks that no account's usage plus reserved quota exceeds its limit.
///
/// An account may legitimately exceed it, as after a lowered limit. So bytes and files are each checked only if some
/// were reserved after the last such event (`Account::excused`).
pub fn grants_within_limit(state: &State) -> Result<(), Violation> {
    state.accounts().try_for_each(|row| within(state, row))
}

fn within(state: &State, row: &Account) -> Result<(), Violation> {
    let (bytes, files) = (row.granted.bytes > row.excused, row.granted.files > row.excused);
    if !bytes && !files {
        return Ok(());
    }
    let limits = state.limits_of_account(row);
    let largest =
        limits.fold(Amount::ZERO, |largest, limits| largest.max_each(Amount::new(limits.bytes, limits.files)));
    let taken = state.committed(row);
    let fits = (!bytes || taken.bytes <= largest.bytes) && (!files || taken.files <= largest.files);
    holds("grants_within_limit", fits, || format!("account {}: {taken:?} taken of {largest:?}", row.id))
}
