//! Admits a node that presents a join token or the join secret, and assigns it an id that was never used.

use super::put_node::unregistered;
use super::{Scope, validate};
use crate::command::{AdmitNode, NewNode};
use crate::event::EventKind;
use crate::level::SPENT_JOIN_TOKENS;
use crate::{CommandOutput, Effect, LogTime, MembershipRefusal as Not, Node, NodeId, Refusal, Reply, Settings};

/// The maximum number of nodes. Only a few need to vote. The rest serve sessions as learners.
pub(crate) const MAX_NODES: usize = 64;

pub(super) fn apply(scope: &mut Scope<'_>, command: &AdmitNode) -> Reply {
    check(&command.node)?;
    let Some(settings) = scope.state.settings.clone() else { return Err(Refusal::NotInitialised) };
    let mut settings = Settings::clone(&settings);
    let token = settings.join_tokens.iter_mut().find(|token| token.hash == command.token_hash);
    let token = token.ok_or(Not::UnknownToken)?;
    let node = match &token.redeemed {
        Some((node, key)) if *key != command.node.public_key => return Err(Not::TokenUsed { node: *node }.into()),
        Some((node, _)) if scope.state.node(*node).is_none_or(|row| row.leaving) => {
            return Err(Not::Removed { node: *node }.into());
        }
        Some((node, _)) => {
            check_repetition(scope, &command.node, *node, token.expires)?;
            *node
        }
        None if token.expires <= scope.time => return Err(Not::TokenExpired.into()),
        None => new_node(scope, &command.node)?,
    };
    token.redeemed = Some((node, command.node.public_key.clone()));
    settings.last_node = settings.last_node.max(node);
    scope.put_settings(settings);
    scope.effect(Effect::Node(node));
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Admitted { node })
}

/// Lets a used token only continue an interrupted join. Each answer holds the present cluster key, and a node's public
/// key is no secret.
fn check_repetition(scope: &Scope<'_>, asking: &NewNode, node: NodeId, expires: LogTime) -> Result<(), Refusal> {
    if scope.state.feature_level() < SPENT_JOIN_TOKENS {
        return Ok(());
    }

    if !scope.state.node(node).is_some_and(|row| asking.continues_join_of(row)) {
        return Err(Not::TokenUsed { node }.into());
    }
    if expires <= scope.time {
        return Err(Not::TokenExpired.into());
    }
    Ok(())
}

pub(super) fn with_secret(scope: &mut Scope<'_>, command: &NewNode) -> Reply {
    check(command)?;
    let Some(settings) = scope.state.settings.clone() else { return Err(Refusal::NotInitialised) };

    if let Some(row) = scope.state.nodes().find(|row| command.continues_join_of(row)) {
        return Ok(CommandOutput::Admitted { node: row.id });
    }

    let node = new_node(scope, command)?;
    scope.put_settings(Settings { last_node: node, ..Settings::clone(&settings) });
    scope.effect(Effect::Node(node));
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Admitted { node })
}

fn check(command: &NewNode) -> Result<(), Refusal> {
    validate::text("name", &command.name, 1, 64)?;
    validate::text("peer_address", &command.peer_address, 1, 256)?;
    validate::text("admin_address", &command.admin_address, 0, 256)?;
    validate::text("sftp_address", &command.sftp_address, 0, 256)?;
    if command.public_key.is_empty() || command.public_key.len() > 512 {
        return Err(validate::invalid("public_key", "it must have between 1 and 512 bytes"));
    }
    Ok(())
}

fn new_node(scope: &mut Scope<'_>, command: &NewNode) -> Result<NodeId, Refusal> {
    if scope.state.nodes.len() >= MAX_NODES {
        return Err(Not::TooManyNodes { most: MAX_NODES as u32 }.into());
    }
    for row in scope.state.nodes.rows() {
        if row.name == command.name {
            return Err(Not::NameTaken { name: row.name.clone(), node: row.id }.into());
        }
        if row.peer_address == command.peer_address {
            return Err(Not::AddressTaken { address: row.peer_address.clone(), node: row.id }.into());
        }
        if row.public_key == command.public_key {
            return Err(Not::KeyTaken { node: row.id }.into());
        }
    }
    scope.meter.touch(scope.state.nodes.len() as u64);
    let last = scope.state.settings.as_ref().map_or(0, |settings| settings.last_node.0);
    let id = NodeId(last + 1);
    scope.put(Node {
        name: command.name.clone(),
        public_key: command.public_key.clone(),
        peer_address: command.peer_address.clone(),
        admin_address: command.admin_address.clone(),
        sftp_address: command.sftp_address.clone(),
        ..unregistered(id)
    });
    scope.event(EventKind::NodeAdded { node: id, name: command.name.clone() });
    Ok(id)
}
