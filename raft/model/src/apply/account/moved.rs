//! Switches a user to another quota account after the user's files were copied to a new home (protocol rule 15.4).

use super::{Scope, edit, inspected};
use crate::command::RootInspection;
use crate::level::REPLACEMENTS;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{AccountId, Amount, NotedUpload, Refusal, State, UploadTarget};

/// Checks that no more data can be stored in the account. It must have no session and no reserved quota, and no node
/// that lost its lease may still be able to write there.
pub(in crate::apply) fn check_idle_and_fenced(state: &State, account: AccountId) -> Result<(), Refusal> {
    let row = state.account(account).ok_or(Refusal::Account(AccountRefusal::NotFound))?;
    let mut unfenced = state.dead_holders(row).filter(|(_, _, holder)| !holder.fenced);
    let obstacle = state.scan_obstacle(row, false);
    let obstacle = obstacle.or(unfenced.next().map(|(node, epoch, _)| AccountRefusal::Unfenced { node, epoch }));
    obstacle.map_or(Ok(()), |obstacle| Err(Refusal::Account(obstacle)))
}

/// Replaces the quota account of a user's old home with that of the new home.
///
/// The old account is removed here, because no scan would ever release the reservations of dead nodes in it. The new
/// account's usage is set to `found`, so that the first upload need not wait for a count.
pub(in crate::apply) fn hand_over(
    scope: &mut Scope<'_>,
    old: AccountId,
    new: AccountId,
    found: Amount,
    notes: Vec<NotedUpload>,
) {
    let _ = edit(scope, old, |update| {
        update.row.holders.clear();
        Ok(AccountOutput::Nothing)
    });
    let _ = inspected::apply(scope, &RootInspection { account: new, found, uncounted: false });
    if scope.state.feature_level() >= REPLACEMENTS {
        // The lock has cut these uploads, and their clients will try to resume in the new home (protocol rule 11.7).
        let _ = edit(scope, new, |update| {
            for mut noted in notes {
                noted.drop_part(true);
                noted.target.folder = UploadTarget::ANY_FOLDER;
                update.uploads.noted.push(noted);
            }
            Ok(AccountOutput::Nothing)
        });
    }
}
