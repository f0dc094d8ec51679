//! Divides a transfer quota among nodes. This is the only place that decides that limit (protocol rule 20.1).

use crate::apply::scope::Scope;
use crate::command::{ExchangeShare, RulesEvent};
use crate::{CommandId, CommandOutput, Direction, Refusal, Reply, TransferShare, TransferUsage, Transferred, User};

/// The largest share that is taken ahead of need. It bounds what a user loses when a node dies.
const MAX_SHARE_BYTES: u64 = 16 << 20;
/// A share is this fraction of the free bytes, so that other nodes seldom wait.
const SHARE_DIVISOR: u64 = 8;

pub(super) fn exchange(scope: &mut Scope<'_>, id: CommandId, user: &User, command: ExchangeShare) -> Reply {
    let ExchangeShare { incarnation, direction, unused, needed } = command;
    let CommandId::Node { node, epoch, .. } = id else {
        return Err(Refusal::Invalid("id: a share needs its node's number".into()));
    };
    if user.incarnation != incarnation {
        return Err(Refusal::UserChanged { username: user.username.clone() });
    }
    let mut usage = scope.state.transfer_usage(user, scope.wall);
    if let Some(at) = usage.shares.iter().position(|share| (share.node, share.direction) == (node, direction)) {
        usage.used = usage.used.plus(direction, usage.shares.remove(at).bytes.saturating_sub(unused));
    }
    let free = usage.taken().left(&user.rules.transfer_quota, direction);
    let bytes = if (1..=free).contains(&needed) { needed.max(MAX_SHARE_BYTES.min(free / SHARE_DIVISOR)) } else { 0 };
    usage.shares.extend((bytes > 0).then_some(TransferShare { node, epoch, direction, bytes }));
    scope.put(usage);
    Ok(CommandOutput::TransferShare(bytes))
}

/// Sets the counters. The shares of living nodes stay, and are counted when they end.
pub(super) fn set(scope: &mut Scope<'_>, user: &User, bytes: Transferred, adds: bool) -> Reply {
    let usage = scope.state.transfer_usage(user, scope.wall);
    let before = usage.used;
    let base = if adds { before } else { Transferred::default() };
    let after = base.plus(Direction::Upload, bytes.upload).plus(Direction::Download, bytes.download);
    scope.put(TransferUsage { used: after, ..usage });
    super::emit(scope, user, RulesEvent::TransferredSet { before, after });
    Ok(CommandOutput::Revision(scope.index))
}
