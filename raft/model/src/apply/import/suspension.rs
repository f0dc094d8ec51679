//! Suspends a user who would keep a revoked right, and ends the suspension (protocol rule 3.5).
//!
//! A suspension is a lockout. It leaves the user's own status and revision alone, so its end undoes no disabling.

use crate::apply::tenancy::Writer;
use crate::apply::{Scope, change_user, validate};
use crate::level::IMPORT_REVOCATIONS;
use crate::{
    CommandOutput, ImportState, Name, RecordKey, Refusal, Source, State, Suspension, User, UserSpec, Username,
};

/// The number of rounds whose rights a suspension retains. It keeps the row within a snapshot chunk.
const MAX_GIVEN: usize = 3;

/// Records the rights that the source has given so far. The run must not have changed the user or its groups yet.
pub(super) fn suspend(
    scope: &mut Scope<'_>,
    source: &Name,
    username: &Username,
    reason: &str,
    locks_out: bool,
) -> CommandOutput {
    let is_of_source = |user: &User| {
        let is_looked_up = scope.state.has_field_writers() && scope.state.is_looked_up(source, user);
        is_looked_up || scope.state.follows_source(source, username)
    };
    let Some(user) = scope.get::<User>(username).filter(|user| is_of_source(user)) else {
        return CommandOutput::Nothing;
    };

    let given = rights_to_retain(scope.state, username, scope.state.last_in_force(source, &user));
    let reason = Suspension::shortened(reason);
    scope.put(Suspension { username: username.clone(), source: source.clone(), reason, given, locks_out });
    change_user::follow_groups(scope, &user);
    CommandOutput::Revoked { revision: scope.index, nodes: scope.state.nodes_with_cuts(username) }
}

/// Records the rights of a member whom the run has disabled, if an edit could hide a group's revocation.
/// No round checks a user who is missing from the source, so the round of its return needs them.
pub(in crate::apply) fn user_disabled(scope: &mut Scope<'_>, source: &Source, username: &Username) {
    let state: &State = scope.state;
    if state.feature_level() < IMPORT_REVOCATIONS {
        return;
    }
    let Some(user) = state.user(username).filter(|user| !state.may_take_over(&source.name, user)) else { return };

    let last = state.imported_in_force(&source.name, user, |name| state.group_before_run(source, name));
    let is_edited = state.import_state(&source.name, username) != ImportState::InStep;
    let is_in_step =
        |name: &Name| state.record_state(&source.name, &RecordKey::Group(name.clone())) == ImportState::InStep;
    if !last.groups.iter().any(|one| is_edited || !is_in_step(&one.group)) {
        return;
    }

    let earlier = state.suspension(username);
    let row = Suspension {
        username: username.clone(),
        source: source.name.clone(),
        reason: earlier.map(|row| row.reason.clone()).unwrap_or_default(),
        given: rights_to_retain(state, username, last),
        locks_out: earlier.is_some_and(|row| row.locks_out),
    };
    scope.put(row);
}

/// Returns `last` with the rights that the user's suspension already retains.
fn rights_to_retain(state: &State, username: &Username, last: UserSpec) -> Vec<UserSpec> {
    let mut given = state.suspension(username).map(|row| row.given.clone()).unwrap_or_default();
    if !given.contains(&last) {
        given.truncate(MAX_GIVEN - 1);
        given.push(last);
    }
    given
}

pub(super) fn resume(scope: &mut Scope<'_>, source: &Name, username: &Username) -> CommandOutput {
    let is_by_directory = scope.state.suspension(username).is_some_and(|row| row.is_by_directory());
    if scope.state.follows_source(source, username) && !is_by_directory {
        end_suspension(scope, username);
    }
    CommandOutput::Nothing
}

pub(in crate::apply) fn end_suspension(scope: &mut Scope<'_>, username: &Username) {
    if scope.remove::<Suspension>(username).is_some() {
        update_lockout(scope, username);
    }
}

/// Refuses to enable a user whom a held field keeps out. That field may have a key or a right that is revoked.
pub(in crate::apply) fn check_no_choice_waits(state: &State, user: &User) -> Result<(), Refusal> {
    match state.suspension(&user.username) {
        Some(row) if state.has_field_writers() && row.locks_out && row.waits_for_choice() => {
            Err(validate::invalid("status", format_args!("the user is suspended: {}", row.reason)))
        }
        _ => Ok(()),
    }
}

/// Lets in a suspended user whom an operator enables. The row stays, so the source's next round decides again.
pub(in crate::apply) fn user_enabled(scope: &mut Scope<'_>, username: &Username) {
    if matches!(scope.writer, Writer::Operator)
        && let Some(row) = scope.state.suspension(username).cloned()
    {
        scope.put(Suspension { locks_out: false, ..Suspension::clone(&row) });
        update_lockout(scope, username);
    }
}

fn update_lockout(scope: &mut Scope<'_>, username: &Username) {
    if let Some(user) = scope.get::<User>(username) {
        change_user::follow_groups(scope, &user);
    }
}
