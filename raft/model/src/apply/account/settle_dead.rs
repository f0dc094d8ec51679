//! Applies the final usage report of a process that lost its lease but is still running (protocol rule 7.1).
//!
//! If the account was recounted in the meantime, the report changes no count and only flags the account for another
//! scan.

use super::decide::decide;
use super::{Scope, credit, edit, scan_live};
use crate::command::{MAX_CREDITS, SettleDead};
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &SettleDead) -> Reply {
    if scope.state.epoch_alive(command.node, command.epoch) {
        return Err(Refusal::Invalid("epoch: it has not ended".into()));
    }
    if command.total.is_negative() || command.credits.iter().any(|credit| credit.amount.is_negative()) {
        return Err(Refusal::Account(AccountRefusal::Negative));
    }
    if command.credits.len() > MAX_CREDITS {
        return Err(Refusal::Account(AccountRefusal::TooLarge));
    }
    edit(scope, command.account, |update| {
        let key = (command.node, command.epoch);
        let Some(holder) = update.row.holders.get_mut(&key).filter(|holder| holder.since == command.since) else {
            update.mark("settlement of an epoch that ended before a scan");
            return Ok(AccountOutput::Nothing);
        };
        if holder.settled {
            return Ok(AccountOutput::Nothing);
        }
        // The command carries a total, so earlier settlements are not counted again and a retry adds nothing.
        let late = (command.total - holder.settled_total).at_least_zero();
        // A process that lost count may have spent all its grants. Over-count until a scan, and never under-count.
        let has_lost_count = !holder.settled_total.fits(command.total);
        let late = if has_lost_count { late.max_each(holder.outstanding()) } else { late };
        holder.settled_total += late;
        holder.outstanding.clear();
        holder.settled = true;
        let unlimited = holder.unlimited;
        scan_live::note_gone(update, key);
        update.row.used += late;
        update.row.activity = update.index;
        credit::credit_all(update, &command.credits);
        update.row.uncertain |= unlimited;
        if unlimited {
            update.row.excused = update.index;
        }
        if command.mark || unlimited {
            update.mark("a node's lease ended while its sessions used the account");
        }
        if has_lost_count {
            update.mark("a node lost count of what it had settled");
        }
        credit::forget_settled(update);
        update.drop_holder_if_empty(command.node, command.epoch);
        decide(update);
        Ok(AccountOutput::Settled)
    })
}
