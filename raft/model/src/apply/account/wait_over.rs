//! Updates a request that is waiting for quota, and re-evaluates all waiting requests of its account (protocol rules
//! 5.2 and 5.3).
//!
//! The node may report that the 10 s wait has expired, that the session's buffer is full, or that the request is
//! abandoned.

use super::decide::decide;
use super::{Scope, Sender, edit};
use crate::command::WaiterUpdate;
use crate::reply::AccountOutput;
use crate::{Reply, WaiterId, WaiterState};

pub(super) fn apply(scope: &mut Scope<'_>, sender: Sender, command: &WaiterUpdate) -> Reply {
    let id = WaiterId { node: sender.node, epoch: sender.epoch, number: command.number };
    edit(scope, command.account, |update| {
        if let Some(waiter) = update.row.waiters.get_mut(&id).filter(|waiter| waiter.state == WaiterState::Waiting) {
            waiter.time_over |= command.time_over;
            if command.buffer_full {
                waiter.order = None;
            }
            if command.gone {
                update.row.waiters.remove(&id);
            }
        }
        decide(update);
        Ok(AccountOutput::Nothing)
    })
}
