//! Removes a node from the cluster. The node's record remains until its lease ends, because the node may serve sessions
//! until then.

use super::{Scope, expire};
use crate::command::{RemoveMember, RemoveNode};
use crate::event::EventKind;
use crate::{CommandOutput, Effect, EpochEnd, MembershipRefusal as Not, Node, NodeId, Refusal, Reply};

pub(super) fn apply(scope: &mut Scope<'_>, command: &RemoveNode) -> Reply {
    remove(scope, command, None)
}

pub(super) fn with_voters(scope: &mut Scope<'_>, command: &RemoveMember) -> Reply {
    // The leader may promote two learners just as both are removed, which would cost the quorum. So all members count
    // as voters while another removal is under way.
    let is_only_removal = !scope.state.nodes().any(|row| row.leaving);
    let voters = if is_only_removal { Some(command.voters.as_slice()) } else { None };

    remove(scope, &RemoveNode { node: command.node, lost: false }, voters)
}

/// Without `voters`, every node that has ever started counts as a voter.
fn remove(scope: &mut Scope<'_>, command: &RemoveNode, voters: Option<&[NodeId]>) -> Reply {
    let node = command.node;
    let Some(row) = scope.get::<Node>(&node) else {
        // Removing a node again succeeds, because the caller's goal is already met.
        return if scope.state.was_removed(node) {
            Ok(CommandOutput::Nothing)
        } else {
            Err(Refusal::NodeNotFound { node })
        };
    };
    if !row.leaving {
        check_quorum_remains(scope, &row, command.lost, voters)?;
        scope.event(EventKind::NodeRemoved { node, name: row.name.clone() });
    }
    scope.effect(Effect::Node(node));
    if row.alive && !command.lost {
        scope.put(Node { leaving: true, ..Node::clone(&row) });
        return Ok(CommandOutput::Revision(scope.index));
    }
    if row.alive {
        expire::end_epoch(scope, &row, EpochEnd::NodeRemoved);
    }
    forget(scope, node);
    Ok(CommandOutput::Revision(scope.index))
}

/// Checks that the remaining nodes have a quorum.
///
/// Peers refuse a node as soon as it is removed, while Raft still counts it as a voter. A leaving node counts as a
/// member until its row is deleted, so that concurrent removals cannot add up to a lost quorum.
fn check_quorum_remains(scope: &Scope<'_>, row: &Node, lost: bool, voters: Option<&[NodeId]>) -> Result<(), Refusal> {
    let node = row.id;
    let stays = |other: &Node| other.id != node && !other.leaving;
    if !scope.state.nodes().any(|other| stays(other)) {
        return Err(Not::LastNode { node }.into());
    }
    // A recovered node is its own quorum, and a node that never registered has no vote.
    let votes = |other: &Node| other.last_epoch.0 != 0 && voters.is_none_or(|ids| ids.contains(&other.id));
    if lost || !votes(row) {
        return Ok(());
    }
    let members = scope.state.nodes().filter(|other| votes(other)).count() as u32;
    let alive = scope.state.nodes().filter(|other| votes(other) && stays(other) && other.alive).count() as u32;
    if alive <= members / 2 {
        return Err(Not::NoMajority { node, alive, members }.into());
    }
    Ok(())
}

/// Deletes a node's row. Ids are never reused, so an assigned id without a row identifies a removed node.
pub(super) fn forget(scope: &mut Scope<'_>, node: NodeId) {
    scope.remove::<Node>(&node);
    scope.remove::<crate::BatchId>(&node);
    scope.effect(Effect::Node(node));
}
