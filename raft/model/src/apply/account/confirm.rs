//! Applies a node's confirmation that it enforces a newly set quota limit (protocol rule 4.4).
//!
//! The node has reported its earlier writes, and from now on reserves quota before it writes.

use super::decide::decide;
use super::settle::{check, settle};
use super::{Scope, Sender, edit};
use crate::command::ConfirmLimited;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{Limits, Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, sender: Sender, command: &ConfirmLimited) -> Reply {
    check(&command.settlement).map_err(Refusal::Account)?;
    if command.held.is_negative() {
        return Err(Refusal::Account(AccountRefusal::Negative));
    }
    edit(scope, command.settlement.account, |update| {
        let holder = update.holder(sender)?;
        if holder.since != command.settlement.since {
            return Err(AccountRefusal::NoSession);
        }
        // Add the held quota first, because the settlement would remove a holder that has none.
        *holder.outstanding.entry(Limits::NONE).or_default() += command.held;
        if !command.held.is_zero() {
            update.row.excused = update.index;
        }
        settle(update, sender, &command.settlement);
        if let Some(holder) = update.row.holders.get_mut(&(sender.node, sender.epoch)) {
            holder.confirmed = holder.confirmed.max(command.limited_since);
            holder.unlimited &= holder.confirmed < update.row.limited_since;
        }
        decide(update);
        Ok(AccountOutput::Settled)
    })
}
