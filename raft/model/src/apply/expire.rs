//! Ends a node's lease after the leader found it expired, unless the node renewed it in the meantime (protocol rule
//! 1.3).

use super::{Scope, remove_node};
use crate::command::Expire;
use crate::event::EventKind;
use crate::{CommandOutput, DeadEpoch, Effect, EpochEnd, Node, Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &Expire) -> Reply {
    let node = command.node;
    let Some(row) = scope.get::<Node>(&node) else { return Err(Refusal::NodeNotFound { node }) };
    if !row.alive || row.last_epoch != command.epoch || row.renewal > command.last_renewal {
        return Ok(CommandOutput::Nothing);
    }
    end_epoch(scope, &row, EpochEnd::LeaseExpired);
    if row.leaving {
        remove_node::forget(scope, node);
    } else {
        scope.put(Node { alive: false, ..Node::clone(&row) });
    }
    Ok(CommandOutput::Revision(scope.index))
}

/// Records that a node's lease has ended. Its sessions stop counting against users' limits once the caller updates the
/// node's row. Their own rows are deleted later.
pub(super) fn end_epoch(scope: &mut Scope<'_>, row: &Node, end: EpochEnd) {
    scope.put(DeadEpoch { epoch: row.last_epoch, node: row.id, end });
    scope.event(EventKind::NodeDown { node: row.id, epoch: row.last_epoch });
    scope.effect(Effect::Node(row.id));
}
