//! Moves each hook call (action) between pending, the backlog and given up (protocol section 12).

use super::{Scope, validate};
use crate::ActionSet::{self, Backlog, GivenUp};
use crate::command::MAX_PENDING_ACTIONS;
use crate::event::EventKind;
use crate::table::Row;
use crate::{ActionBlock, CommandOutput, Epoch, FileEvent, NodeId, PendingAction};

/// The number of action blocks at which a new action needs an old block's room. They take about 25 MB.
const MAX_BLOCKS: usize = 250_000;

/// Records that the hook must be called for `event`, which is the newest event in the history.
pub(super) fn owe(scope: &mut Scope<'_>, event: &FileEvent) {
    let number = scope.state.last_event_number();
    // A new action does not overtake the backlog, which would otherwise starve under load.
    if has_room(scope) && scope.state.blocks_from(Backlog, 0).next().is_none() {
        let runner = (event.session.node, event.session.epoch);
        return scope.put(PendingAction { number, runner, event: event.clone() });
    }
    if scope.state.action_blocks.len() >= MAX_BLOCKS && !forget_oldest(scope) {
        return scope.event(EventKind::ActionGivenUp { action: number, reason: "the backlog is full".into() });
    }
    add(scope, Backlog, number);
}

pub(super) fn adopt(scope: &mut Scope<'_>, action: u64, runner: (NodeId, Epoch)) {
    let is_orphan = |pending: &PendingAction| !scope.state.epoch_alive(pending.runner.0, pending.runner.1);
    if let Some(pending) = scope.get::<PendingAction>(&action).filter(|pending| is_orphan(pending)) {
        scope.put(PendingAction { runner, ..PendingAction::clone(&pending) });
    }
}

pub(super) fn load(scope: &mut Scope<'_>, actions: &[PendingAction]) {
    for action in actions {
        if has_room(scope) && take(scope, Backlog, action.number) {
            scope.put(action.clone());
        }
    }
}

pub(super) fn give_up(scope: &mut Scope<'_>, actions: &[u64], reason: &str) {
    for &action in actions {
        if scope.remove::<PendingAction>(&action).is_some() || take(scope, Backlog, action) {
            if scope.state.action_blocks.len() >= MAX_BLOCKS {
                forget_oldest(scope);
            }
            add(scope, GivenUp, action);
            scope.event(EventKind::ActionGivenUp { action, reason: validate::shortened(reason, 256) });
        }
    }
}

pub(super) fn resend(scope: &mut Scope<'_>, actions: &[u64]) -> CommandOutput {
    let taken = Vec::from_iter(actions.iter().filter(|action| take(scope, GivenUp, **action)));
    taken.iter().for_each(|action| add(scope, Backlog, **action));
    if !taken.is_empty() {
        scope.event(EventKind::ActionsResent { count: taken.len() as u64 });
    }
    if taken.len() == actions.len() { CommandOutput::Revision(scope.index) } else { CommandOutput::Nothing }
}

pub(super) fn dismiss(scope: &mut Scope<'_>, actions: &[u64]) -> CommandOutput {
    let count = actions.iter().filter(|action| take(scope, GivenUp, **action)).count() as u64;
    if count > 0 {
        scope.event(EventKind::ActionsDismissed { count });
    }
    if count == actions.len() as u64 { CommandOutput::Revision(scope.index) } else { CommandOutput::Nothing }
}

fn has_room(scope: &Scope<'_>) -> bool {
    scope.state.pending_actions.len() < MAX_PENDING_ACTIONS
}

/// Removes the oldest block of given-up actions, and returns whether there was one. Their events remain.
fn forget_oldest(scope: &mut Scope<'_>) -> bool {
    let oldest = scope.state.blocks_from(GivenUp, 0).next();
    oldest.and_then(|block| scope.remove::<ActionBlock>(&block.key())).is_some()
}

fn add(scope: &mut Scope<'_>, set: ActionSet, action: u64) {
    scope.put(scope.state.block_with(set, action));
}

/// Removes `action` from `set`, and returns whether it was a member.
fn take(scope: &mut Scope<'_>, set: ActionSet, action: u64) -> bool {
    let one = ActionBlock::of(set, action);
    let Some(block) = scope.get::<ActionBlock>(&one.key()).filter(|block| block.bits & one.bits != 0) else {
        return false;
    };
    match block.bits & !one.bits {
        0 => _ = scope.remove::<ActionBlock>(&one.key()),
        bits => scope.put(ActionBlock { bits, ..one }),
    }
    true
}
