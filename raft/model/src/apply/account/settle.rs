//! Applies a node's usage reports (settlements) for a batch of quota accounts (protocol rules 4.2 and 6.1).
//!
//! A report lists the reserved quota that the node used or returns, its writes without a reservation, and the files
//! that it removed.

use super::decide::decide;
use super::update::AccountUpdate;
use super::{Scope, Sender, credit, edit, scan_live};
use crate::command::{AccountSettlement, MAX_CREDITS, MAX_SETTLED_ACCOUNTS, Settle};
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{Amount, CommandOutput, Refusal, Reply, WaiterId, WaiterState};

/// The maximum number of `spent`, `returned` and `seen` items in one usage report ([`AccountSettlement`]).
const MAX_PARTS: usize = 4096;

pub(super) fn apply(scope: &mut Scope<'_>, sender: Sender, command: &Settle) -> Reply {
    if command.accounts.len() > MAX_SETTLED_ACCOUNTS {
        return Err(Refusal::Account(AccountRefusal::TooLarge));
    }
    for part in &command.accounts {
        check(part).map_err(Refusal::Account)?;
    }
    for part in &command.accounts {
        // Skip an account that does not exist, and still settle the others.
        let _ = edit(scope, part.account, |update| {
            settle(update, sender, part);
            decide(update);
            Ok(AccountOutput::Settled)
        });
    }
    Ok(CommandOutput::Account(AccountOutput::Settled))
}

/// Rejects negative amounts and oversized lists, which a correct node never sends.
pub(super) fn check(part: &AccountSettlement) -> Result<(), AccountRefusal> {
    let amounts = part.spent.iter().chain(&part.returned).map(|(_, amount)| *amount);
    let credits = part.credits.iter().map(|credit| credit.amount);
    if amounts.chain(credits).chain([part.reported]).any(Amount::is_negative) {
        return Err(AccountRefusal::Negative);
    }
    let parts = part.spent.len() + part.returned.len() + part.seen.len();
    if part.credits.len() > MAX_CREDITS || parts > MAX_PARTS {
        return Err(AccountRefusal::TooLarge);
    }
    Ok(())
}

/// Applies a node's usage report to one account.
///
/// A report is stale if the node's record in the account was removed or replaced since. It then changes no count, and
/// flags the account for a scan if it lists writes or removals.
pub(super) fn settle(update: &mut AccountUpdate<'_>, sender: Sender, part: &AccountSettlement) {
    let key = (sender.node, sender.epoch);
    let Some(holder) = update.row.holders.get_mut(&key).filter(|holder| holder.since == part.since) else {
        if !part.spent.is_empty() || !part.reported.is_zero() || !part.credits.is_empty() {
            update.mark("settlement of a session that is over");
            scan_live::disturb(update);
        }
        return;
    };
    let mut used = part.reported;
    holder.unlimited |= !part.reported.is_zero();
    for (limits, amount) in &part.spent {
        *holder.outstanding.entry(*limits).or_default() -= *amount;
        used += *amount;
    }
    for (limits, amount) in &part.returned {
        let left = holder.outstanding.entry(*limits).or_default();
        *left -= amount.min_each(left.at_least_zero());
    }
    holder.outstanding.retain(|_, amount| !amount.is_zero());
    holder.settled_total += used;
    holder.settled_through = holder.settled_through.max(part.settled_through);
    update.row.used += used;
    scan_live::note_settled(update, used, part.disturbed);
    update.row.activity = update.index;
    if !part.reported.is_zero() {
        update.row.excused = update.index;
    }
    credit::credit_all(update, &part.credits);
    if part.mark {
        update.mark("over-counted on a node");
    }
    forget_seen(update, sender, &part.seen);
    credit::forget_settled(update);
    update.drop_holder_if_empty(sender.node, sender.epoch);
}

fn forget_seen(update: &mut AccountUpdate<'_>, sender: Sender, seen: &[u64]) {
    for number in seen {
        let id = WaiterId { node: sender.node, epoch: sender.epoch, number: *number };
        let over = update.row.waiters.get(&id).is_some_and(|waiter| waiter.state != WaiterState::Waiting);
        if over {
            update.row.waiters.remove(&id);
        }
    }
}
