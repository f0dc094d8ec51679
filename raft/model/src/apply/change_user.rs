//! The code shared by updating and replacing a user. It decides which sessions the change terminates (protocol rule
//! 3.1).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::cut::{self, Surplus};
use super::tenancy::{self, Change, Writer};
use super::{Scope, account, narrowing, root, validate};
use crate::change::JsonText;
use crate::event::EventKind;
use crate::{CommandOutput, CutReason, Effect, LogIndex, NodeId, Refusal, Reply, State, User, UserSpec, Username};
use crate::{FieldChange, OwnSettings, Status, WallTime, merge};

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

/// Validates `spec` by itself and against the other records, and returns it with the user's groups merged in. `before`
/// is the user's current row, and `now` dates a new user.
pub(super) fn in_force(
    state: &State,
    writer: Writer,
    username: &Username,
    before: Option<&User>,
    spec: &UserSpec,
    now: WallTime,
) -> Result<UserSpec, Refusal> {
    let merged = merged(state, username, before, spec, now)?;
    tenancy::check(state, Change { writer, username, before, spec, merged: &merged, now })?;
    Ok(merged)
}

/// Like [`in_force`], without the rules for tenants.
pub(super) fn merged(
    state: &State,
    username: &Username,
    before: Option<&User>,
    spec: &UserSpec,
    now: WallTime,
) -> Result<UserSpec, Refusal> {
    validate::user(spec)?;
    validate::references(state, spec)?;
    let mut merged =
        merge::merge(username, before.map_or(now.0, |user| user.created_at), spec, |name| state.group_spec(name))?;
    state.correct_denied_methods(spec, &mut merged);
    validate::merged(state, username, spec, &merged)?;
    if state.move_of(username).is_some_and(|row| row.is_open() && row.is_before_switch()) {
        validate::movable(state, &spec.groups)?;
    }
    root::check(state, before, &merged)?;
    Ok(merged)
}

pub(super) fn apply(scope: &mut Scope<'_>, before: &User, spec: UserSpec) -> Reply {
    let (writer, username, now) = (scope.writer, &before.username, scope.wall);
    let merged = in_force(scope.state, writer, username, Some(before), &spec, now)?;
    let was = before.spec();
    if was == spec {
        follow_groups(scope, before);
        return Ok(answer(scope, before, BTreeSet::new()));
    }
    super::import::before_edit(scope, before);
    if spec.password_hash != was.password_hash {
        super::import::mark_edit(scope, before, |marks| marks.has_own_password = true);
    }
    if spec.rules.checked_by != was.rules.checked_by {
        // Naming a directory hands the user to it.
        scope.beside_budget(|scope| scope.remove::<crate::CheckedOnly>(username));
    }
    tenancy::record(scope, Change { writer, username, before: Some(before), spec: &spec, merged: &merged, now });
    let changes = scope.changes(Some(&was.fields()), Some(&spec.fields()));
    let (merged, lockout) = with_suspension(scope.state, username, merged, None);
    let mut after = User { revision: scope.index, updated_at: scope.wall.0, ..changed(scope, before, merged) };
    if spec.home != was.home {
        root::forget_filesystem(scope, before);
    }
    after.own = match lockout {
        Some(why) => Some(OwnSettings::new(spec, after.credential_revision, Some(why))),
        None => own_settings(scope.state, spec, after.credential_revision),
    };
    let nodes = write(scope, before, &mut after);
    let keys = super::activity::keys_changed(scope, before, &after);
    scope.event_with(EventKind::UserUpdated { username: after.username.clone(), changes }, after.role.as_ref(), keys);
    scope.effect(Effect::User(after.username.clone()));
    Ok(answer(scope, &after, nodes))
}

/// Returns what a user with the caller-supplied fields `spec` must store beside the values in force.
pub(super) fn own_settings(state: &State, spec: UserSpec, credential_revision: LogIndex) -> Option<Arc<OwnSettings>> {
    let inherits = state.active_groups(&spec.groups).next().is_some();
    inherits.then(|| OwnSettings::new(spec, credential_revision, None))
}

/// Merges a user's groups in again, and disables a user whom they no longer fit (protocol rule 18.3). The revision
/// stays, because nobody has edited the user.
pub(super) fn follow_groups(scope: &mut Scope<'_>, before: &User) {
    let (username, spec, was) = (before.username.clone(), before.spec(), before.effective());
    let (merged, lockout) = match in_force(scope.state, Writer::Operator, &username, Some(before), &spec, scope.wall) {
        Ok(merged) => (merged, None),
        Err(why) => (UserSpec { status: Status::Disabled, ..was.clone() }, Some(why.to_string())),
    };
    let (merged, lockout) = with_suspension(scope.state, &username, merged, lockout);
    if lockout.as_deref() != before.lockout() {
        let change = FieldChange {
            field: "lockout".into(),
            before: before.lockout().map(String::from).shown(),
            after: lockout.shown(),
        };
        scope.event(EventKind::UserUpdated { username: username.clone(), changes: vec![change] });
    } else if merged == was {
        return;
    }
    let own = Some(OwnSettings::new(spec, before.own_credential_revision(), lockout));
    let mut after = User { own, ..changed(scope, before, merged) };
    write(scope, before, &mut after);
    scope.effect(Effect::User(username));
}

/// Returns the values in force and the lockout of a user whom an import may have suspended.
fn with_suspension(
    state: &State,
    username: &Username,
    merged: UserSpec,
    lockout: Option<String>,
) -> (UserSpec, Option<String>) {
    match state.suspension(username).and_then(|row| row.lockout()) {
        Some(why) => (UserSpec { status: Status::Disabled, ..merged }, Some(why)),
        None => (merged, lockout),
    }
}

fn changed(scope: &mut Scope<'_>, before: &User, merged: UserSpec) -> User {
    let account = if merged.home == before.home { before.account } else { root::account(scope, &merged.home) };
    let mut after = before.with(merged, account);
    if narrowing::concerns_logins(before, &after) {
        after.credential_revision = scope.index;
    }
    after
}

/// Stores a changed user, and returns the nodes that must end sessions or return quota.
fn write(scope: &mut Scope<'_>, before: &User, after: &mut User) -> BTreeSet<NodeId> {
    super::portal::user_changed(scope, after);
    if (&before.rules.mounts, &before.groups, &before.role) != (&after.rules.mounts, &after.groups, &after.role) {
        super::reused_names::reserve(scope, before);
    }
    let mut nodes = cut(scope, before, after);
    scope.put(after.clone());
    root::record_change_of_home(scope, before, after);
    nodes.extend(account::user_changed(scope, Some(before), Some(after)));
    nodes
}

/// Terminates the sessions that lose access through a change of their user, and returns their nodes.
///
/// Returns an empty set if all sessions are terminated at once through `User::sessions_cut_through`. [`answer`] finds
/// the nodes in that case.
fn cut(scope: &mut Scope<'_>, before: &User, after: &mut User) -> BTreeSet<NodeId> {
    let level = scope.state.feature_level();
    if let Some(reason) = narrowing::reason(before, after, scope.wall, level) {
        let taken = narrowing::credentials_alone(before, after, scope.wall, level);
        if taken.as_ref().is_some_and(|taken| taken.password) {
            super::portal::end_all_tickets(scope, &before.username);
        }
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
    super::portal::end_all_tickets(scope, &after.username);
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
