//! The two accounts of a user whose files are moved (`docs/protocol.md` 15.4).

use super::{Scope, edit, inspected};
use crate::command::Inspected;
use crate::reply::{AccountDone, AccountRefusal};
use crate::{AccountId, Amount, Refusal, State};

/// Refuses unless nothing can be stored in the account any more: no session, no grant, no dead epoch that may write or publish.
pub(in crate::apply) fn check_left_alone(state: &State, account: AccountId) -> Result<(), Refusal> {
    let row = state.account(account).ok_or(Refusal::Account(AccountRefusal::NotFound))?;
    let mut unfenced = state.dead_holders(row).filter(|(_, _, holder)| !holder.fenced);
    let obstacle = state.scan_obstacle(row, false);
    let obstacle = obstacle.or(unfenced.next().map(|(node, epoch, _)| AccountRefusal::Unfenced { node, epoch }));
    obstacle.map_or(Ok(()), |obstacle| Err(Refusal::Account(obstacle)))
}

/// The old account goes, since no scan will clear its dead epochs. The new one is counted, so the first upload need not wait.
pub(in crate::apply) fn hand_over(scope: &mut Scope<'_>, old: AccountId, new: AccountId, found: Amount) {
    let _ = edit(scope, old, |sheet| {
        sheet.row.holders.clear();
        Ok(AccountDone::Nothing)
    });
    let _ = inspected::apply(scope, &Inspected { account: new, found, uncounted: false });
}
