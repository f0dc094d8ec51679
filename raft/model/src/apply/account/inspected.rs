//! Records the size of the files that were already in a home folder before its first use (protocol rule 7.2).
//!
//! Only the first report counts. No quota can be reserved in the account until it arrives.

use super::decide::decide;
use super::{Scope, edit};
use crate::command::RootInspection;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &RootInspection) -> Reply {
    if command.found.is_negative() {
        return Err(Refusal::Account(AccountRefusal::Negative));
    }
    edit(scope, command.account, |update| {
        if update.row.inspected {
            return Ok(AccountOutput::Nothing);
        }
        update.row.inspected = true;
        update.row.used += command.found;
        update.row.excused = update.index;
        if command.uncounted {
            update.row.uncertain = true;
            update.mark("its folder was not empty when it was first used");
        }
        decide(update);
        Ok(AccountOutput::Settled)
    })
}
