//! An account has a bounded number of holders from ended epochs.

use super::{Violation, holds};
use crate::State;
use crate::apply::MAX_ENDED;

/// Checks the bound. It allows one more per node, because epochs that are alive at the limit may end too.
pub fn ended_epochs_bounded(state: &State) -> Result<(), Violation> {
    let max = MAX_ENDED + state.nodes().count();
    state.accounts().try_for_each(|row| {
        let ended = state.dead_holders(row).count();
        holds("ended_epochs_bounded", ended <= max, || format!("account {}: {ended} ended epochs of {max}", row.id))
    })
}
