//! Checks that a quota account tracks only a bounded number of ended node leases.

use super::{Violation, holds};
use crate::State;
use crate::apply::MAX_ENDED;

/// Checks that no account tracks more than `MAX_ENDED` ended leases plus one per node. The extra ones are leases that
/// were still alive when the limit was reached.
pub fn ended_epochs_bounded(state: &State) -> Result<(), Violation> {
    let max = MAX_ENDED + state.nodes().count();
    state.accounts().try_for_each(|row| {
        let ended = state.dead_holders(row).count();
        holds("ended_epochs_bounded", ended <= max, || format!("account {}: {ended} ended epochs of {max}", row.id))
    })
}
