//! Records that a node which lost its lease is fenced in an account: its staging folder is permanently removed, so it
//! cannot complete an upload there (protocol rule 8.5).

use super::presence::fold_ended_epochs;
use super::{Scope, edit};
use crate::command::FenceReport;
use crate::event::EventKind;
use crate::reply::AccountOutput;
use crate::{Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &FenceReport) -> Reply {
    if scope.state.epoch_alive(command.node, command.epoch) {
        return Err(Refusal::Invalid("epoch: it has not ended".into()));
    }
    edit(scope, command.account, |update| {
        let Some(holder) = update.row.holders.get_mut(&(command.node, command.epoch)) else {
            return Ok(AccountOutput::Nothing);
        };
        if !holder.fenced {
            holder.fenced = true;
            update.events.push(EventKind::EpochFenced { account: command.account, epoch: command.epoch });
        }
        update.drop_holder_if_empty(command.node, command.epoch);
        fold_ended_epochs(update);
        Ok(AccountOutput::Settled)
    })
}
