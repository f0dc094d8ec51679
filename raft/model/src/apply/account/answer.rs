//! Applies a node's answer to a recall, which asks all nodes to return unused quota (protocol rule 5.1).
//!
//! The node reports its usage, returns its unused reservations and lists its unfinished uploads.

use super::decide::decide;
use super::settle::{check, settle};
use super::{Scope, Sender, edit};
use crate::command::{MAX_LISTED_UPLOADS, RecallAnswer};
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{Amount, Answer, Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, sender: Sender, command: &RecallAnswer) -> Reply {
    check(&command.settlement).map_err(Refusal::Account)?;
    if command.uploads.len() > MAX_LISTED_UPLOADS {
        return Err(Refusal::Account(AccountRefusal::TooLarge));
    }
    edit(scope, command.settlement.account, |update| {
        // Record the answer first, because the settlement may remove the holder.
        if let Some(holder) = update.row.holders.get_mut(&(sender.node, sender.epoch))
            && holder.since == command.settlement.since
            && holder.answer.as_ref().is_none_or(|answer| answer.begun <= command.begun)
        {
            let uploads = command.uploads.iter().filter(|upload| upload.room != Amount::ZERO).copied().collect();
            holder.answer = Some(Answer { begun: command.begun, uploads });
        }
        settle(update, sender, &command.settlement);
        decide(update);
        Ok(AccountOutput::Settled)
    })
}
