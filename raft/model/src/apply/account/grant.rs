//! Reserves the quota that a node requests, and extra for later writes if no upload is waiting (protocol rule 4.2).
//!
//! A request that does not fit is queued, and all nodes are asked to return their unused quota (protocol rule 5.1).

use super::decide::{decide, fits};
use super::update::AccountUpdate;
use super::{Scope, Sender, edit};
use crate::command::Grant;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{Amount, FirstGrant, Limits, Reply, Session, Waiter, WaiterId, WaiterState};

/// The least quota that a node may reserve for future writes, provided that this much is free.
const MIN_AHEAD: Amount = Amount { bytes: 1 << 20, files: 1 };
/// The most quota that one request may reserve for future writes.
const MAX_AHEAD: Amount = Amount { bytes: 256 << 20, files: 1024 };
/// The maximum number of quota requests that may be queued in one account.
const MAX_WAITING: usize = 1024;

pub(super) fn apply(scope: &mut Scope<'_>, sender: Sender, command: &Grant) -> Reply {
    edit(scope, command.account, |update| grant(update, sender, command))
}

fn grant(update: &mut AccountUpdate<'_>, sender: Sender, command: &Grant) -> Result<AccountOutput, AccountRefusal> {
    if command.need.is_negative() || command.ahead.is_negative() || command.holds.is_negative() {
        return Err(AccountRefusal::Negative);
    }
    update.holder(sender)?;
    let limits = update.limits_of(&command.username, command.incarnation).ok_or(AccountRefusal::UserGone)?;
    if update.row.has_waiting() || !update.takes_grants() || !fits(command.need, update.room(limits)) {
        return if command.need.is_zero() { Ok(empty_grant(update, limits)) } else { wait(update, sender, command) };
    }
    let left = update.room(limits) - command.need;
    let amount = command.need + ahead(update, sender, command.ahead, limits, left);
    update.give(sender.node, sender.epoch, limits, amount);
    Ok(AccountOutput::Granted { index: update.index, limits, amount })
}

/// Reserves initial quota for a session that is being opened. Returns `None` if there is none to reserve, as when an
/// upload is waiting for quota or the account allows no reservations yet.
pub(super) fn first(
    update: &mut AccountUpdate<'_>,
    sender: Sender,
    session: &Session,
    wanted: Amount,
) -> Option<FirstGrant> {
    if wanted.is_zero() || !update.row.is_limited() || update.row.has_waiting() || !update.takes_grants() {
        return None;
    }
    let limits = update.limits_of(&session.username, session.incarnation)?;
    let left = update.room(limits);
    let amount = ahead(update, sender, wanted, limits, left);
    update.give(sender.node, sender.epoch, limits, amount);
    amount.is_positive().then_some(FirstGrant { limits, amount })
}

fn empty_grant(update: &AccountUpdate<'_>, limits: Limits) -> AccountOutput {
    AccountOutput::Granted { index: update.index, limits, amount: Amount::ZERO }
}

/// Returns how much quota to reserve for the node's future writes. The node gets only a share of the free quota `left`,
/// so that other nodes get some too. Near the limit it may get all of `left`.
fn ahead(update: &AccountUpdate<'_>, sender: Sender, wanted: Amount, limits: Limits, left: Amount) -> Amount {
    let busy = |(node, holder): (_, &crate::Holder)| node == sender.node || holder.outstanding().is_positive();
    let shares = 2 * update.live_holders().filter(|each| busy(*each)).count().max(1) as i64;
    let one = |wanted: i64, limit: i64, left: i64, min: i64, max: i64| {
        if limit == i64::MAX { wanted.min(max) } else { wanted.min((left / shares).clamp(min, max)).min(left).max(0) }
    };
    Amount {
        bytes: one(wanted.bytes, limits.bytes, left.bytes, MIN_AHEAD.bytes, MAX_AHEAD.bytes),
        files: one(wanted.files, limits.files, left.files, MIN_AHEAD.files, MAX_AHEAD.files),
    }
}

fn wait(update: &mut AccountUpdate<'_>, sender: Sender, command: &Grant) -> Result<AccountOutput, AccountRefusal> {
    if update.row.waiters.len() >= MAX_WAITING {
        return Err(AccountRefusal::TooManyWaiting);
    }
    let waiter = Waiter {
        username: command.username.clone(),
        incarnation: command.incarnation,
        need: command.need,
        holds: command.holds,
        order: command.order,
        time_over: false,
        state: WaiterState::Waiting,
    };
    let id = WaiterId { node: sender.node, epoch: sender.epoch, number: sender.number };
    update.row.waiters.insert(id, waiter);
    update.serve();
    if update.row.waiters.get(&id).is_some_and(|waiter| waiter.state == WaiterState::Waiting) {
        // Answers that began before this request no longer count, so every holder must answer again.
        update.row.recall = update.index;
        decide(update);
    }
    match update.row.waiters.get(&id).map(|waiter| (waiter.state.clone(), waiter.need)) {
        Some((WaiterState::Granted { index, limits }, amount)) => {
            update.row.waiters.remove(&id);
            Ok(AccountOutput::Granted { index, limits, amount })
        }
        _ => Ok(AccountOutput::Waiting),
    }
}
