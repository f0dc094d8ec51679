//! The code shared by updating and replacing a user. It decides which sessions the change terminates (protocol rule
//! 3.1).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::cut::{self, Surplus};
use super::{Scope, account, narrowing, root, validate};
use crate::event::EventKind;
use crate::{CommandOutput, CutReason, Effect, LogIndex, NodeId, Refusal, Reply, State, User, UserSpec, Username};

/// Returns the user, after checking its revision if `expected` is set.
pub(super) fn expect(scope: &Scope<'_>, username: &Username, expected: Option<LogIndex>) -> Result<Arc<User>, Refusal> {
    let user =
        scope.state.user(username).cloned().ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
    match expected {
        Some(expected) if expected != user.revision => {
            Err(Refusal::RevisionMismatch { expected, actual: user.revision })
        }
        _ => Ok(user),
    }
}

/// Validates `spec` by itself and against the other records. `before` is the user's current row.
pub(super) fn check(state: &State, before: Option<&User>, spec: &UserSpec) -> Result<(), Refusal> {
    validate::user(spec)?;
    validate::references(state, spec)?;
    root::check(state, before, spec)
}

pub(super) fn apply(scope: &mut Scope<'_>, before: &User, spec: UserSpec) -> Reply {
    check(scope.state, Some(before), &spec)?;
    let was = before.spec();
    if was == spec {
        return Ok(answer(scope, before, BTreeSet::new()));
    }
    let changes = scope.changes(Some(&was.fields()), Some(&spec.fields()));
    let mut after = changed(scope, before, spec);
    if after.home != before.home {
        root::forget_filesystem(scope, before);
    }
    let mut nodes = cut(scope, before, &mut after);
    scope.put(after.clone());
    nodes.extend(account::user_changed(scope, Some(before), Some(&after)));
    let keys = super::activity::keys_changed(scope, before, &after);
    scope.event_with(EventKind::UserUpdated { username: after.username.clone(), changes }, after.role.as_ref(), keys);
    scope.effect(Effect::User(after.username.clone()));
    Ok(answer(scope, &after, nodes))
}

fn changed(scope: &mut Scope<'_>, before: &User, spec: UserSpec) -> User {
    let account = if spec.home == before.home { before.account } else { root::account(scope, &spec.home) };
    let mut after = before.with(spec, account);
    after.revision = scope.index;
    after.updated_at = scope.wall.0;
    if narrowing::concerns_logins(before, &after) {
        after.credential_revision = scope.index;
    }
    after
}

/// Terminates the sessions that lose access through a change of their user, and returns their nodes.
///
/// Returns an empty set if all sessions are terminated at once through `User::sessions_cut_through`. [`answer`] finds
/// the nodes in that case.
fn cut(scope: &mut Scope<'_>, before: &User, after: &mut User) -> BTreeSet<NodeId> {
    let level = scope.state.feature_level();
    if let Some(reason) = narrowing::reason(before, after, scope.wall, level) {
        let taken = narrowing::credentials_alone(before, after, scope.wall, level);
        if let Some(rows) = taken.and_then(|taken| cut::opened_by(scope, &before.username, &taken)) {
            return cut::mark_all(scope, &rows, reason);
        }
        cut_all(scope, after, reason);
        return BTreeSet::new();
    }
    if !narrowing::lowers_sessions(before, after) {
        return BTreeSet::new();
    }
    match cut::surplus(scope, before, after.max_sessions) {
        Surplus::None => BTreeSet::new(),
        Surplus::Sessions(rows) => cut::mark_all(scope, &rows, CutReason::SessionLimitLowered),
        Surplus::All => {
            cut_all(scope, after, CutReason::SessionLimitLowered);
            BTreeSet::new()
        }
    }
}

pub(super) fn cut_all(scope: &mut Scope<'_>, after: &mut User, reason: CutReason) {
    cut::report_all(scope, &after.username, reason);
    after.sessions_cut_through = scope.index;
    after.cut_reason = Some(reason);
}

/// Builds the reply to a user change, with the nodes that must confirm it: `nodes`, plus those that still have sessions
/// terminated through `User::sessions_cut_through`.
///
/// Sessions that earlier commands terminated count too, because a caller that repeats a change wants to know that they
/// are gone.
fn answer(scope: &Scope<'_>, user: &User, mut nodes: BTreeSet<NodeId>) -> CommandOutput {
    nodes.extend(scope.state.nodes_with_cuts(&user.username));
    if nodes.is_empty() {
        return CommandOutput::Revision(user.revision);
    }
    CommandOutput::Revoked { revision: user.revision, nodes: nodes.into_iter().collect() }
}
