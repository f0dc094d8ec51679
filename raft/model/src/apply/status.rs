//! Records who has closed an account, for every change of a user (protocol rule 19.9).

mod before_level_15;

use super::tenancy::{Change, Writer};
use super::{Scope, import, validate};
use crate::level::{NEUTRAL_ROLES, SEPARATE_SOURCES};
use crate::record::tenancy::StatusLock;
use crate::{ClosedBy, Closure, Party, Refusal, State, Status, User, UserPatch, Username};

/// Takes the status of an accepted change as its writer's. An import or a directory then calls [`set`].
pub(super) fn record(scope: &mut Scope<'_>, change: Change<'_>) {
    if scope.state.feature_level() < SEPARATE_SOURCES {
        return before_level_15::record_lock(scope, change);
    }

    let Change { writer, username, before, spec, .. } = change;
    let closed = before.map(|user| scope.state.closed_by(user)).unwrap_or_default();

    // An edit that only repeats the status says nothing about it. A new tenant must not open what it has not closed.
    let has_new_role = before.is_some_and(|user| user.role != spec.role);
    let passes_to_writer = closed.has(Party::Tenant) || scope.state.feature_level() < NEUTRAL_ROLES;
    if spec.status == Status::Enabled {
        set(scope, username, ClosedBy::default());
    } else if closed.status() == Status::Enabled || (has_new_role && passes_to_writer) {
        set(scope, username, closed.after(party(writer), Status::Disabled));
    } else if has_new_role {
        // The parties of a user who was disabled before level 15 are derived from its role, so they are stored now.
        set(scope, username, closed);
    }
}

/// Records a patch that disables `user`. It counts even if another party has been first.
pub(super) fn disabled_on_purpose(scope: &mut Scope<'_>, user: &User, patch: &UserPatch) {
    if scope.state.feature_level() < SEPARATE_SOURCES {
        return before_level_15::keep_disabled(scope, user, patch);
    }

    if sets_every_field(patch, user) {
        return disabled_by_replacement(scope, user);
    }
    add_writer(scope, user);
}

/// Records a PUT with the status "disabled". It sends back all that a GET has shown, so that status may only be a
/// repeat. It counts if an import or a directory is the only party so far, which could otherwise open the account.
pub(super) fn disabled_by_replacement(scope: &mut Scope<'_>, user: &User) {
    let closed = scope.state.closed_by(user);
    if scope.state.has_field_writers() && closed.status() == Status::Disabled && !closed.has_admin_or_tenant() {
        add_writer(scope, user);
    }
}

fn add_writer(scope: &mut Scope<'_>, user: &User) {
    let closed = scope.state.closed_by(user).after(party(scope.writer), Status::Disabled);
    set(scope, &user.username, closed);

    // The user's status is no longer only the row's.
    import::before_edit(scope, user);
}

/// The password and the rules do not count, because a PUT may omit them.
fn sets_every_field(patch: &UserPatch, user: &User) -> bool {
    let mut spec = user.spec();
    patch.clone().apply(&mut spec);

    let fields = |patch: UserPatch| UserPatch { password_hash: None, rules: Vec::new(), ..patch };
    fields(patch.clone()) == fields(spec.into())
}

/// Records a status that one party has given, and forgets all others.
pub(super) fn replace(scope: &mut Scope<'_>, username: &Username, party: Party, status: Status) {
    set(scope, username, ClosedBy::default().after(party, status));
}

pub(super) fn set(scope: &mut Scope<'_>, username: &Username, by: ClosedBy) {
    if scope.state.feature_level() < SEPARATE_SOURCES {
        return;
    }

    let stored = scope.get::<Closure>(username);
    if by.status() == Status::Enabled {
        forget(scope, username);
    } else if stored.is_none_or(|row| row.by != by) {
        // The size of an import's batch does not allow for this row.
        scope.beside_budget(|scope| scope.put(Closure { username: username.clone(), by }));
    }
}

pub(super) fn forget(scope: &mut Scope<'_>, username: &Username) {
    scope.beside_budget(|scope| {
        scope.remove::<Closure>(username);
        scope.remove::<StatusLock>(username);
    });
}

/// Refuses a tenant's change that enables or removes a user whom another party has disabled.
/// A removed user could be added again.
pub(super) fn check_tenant_may_open(state: &State, user: &User) -> Result<(), Refusal> {
    let username = &user.username;
    let closed = state.closed_by(user);

    let why = if state.feature_level() < SEPARATE_SOURCES {
        state.status_locks.get(username).map(|_| disabled_by_admin(username))
    } else if closed.has(Party::Admin) {
        Some(disabled_by_admin(username))
    } else if closed.has_other_than(Party::Tenant) {
        Some(format!(
            "an import or a directory has disabled {username}, and only that source or an admin without a role can \
             enable it"
        ))
    } else {
        None
    };
    why.map_or(Ok(()), |why| Err(validate::invalid("status", why)))
}

fn disabled_by_admin(username: &Username) -> String {
    format!("an admin without a role has disabled {username}, and only such an admin can enable or remove it")
}

pub(super) fn party(writer: Writer) -> Party {
    match writer {
        Writer::Operator => Party::Admin,
        Writer::Tenant => Party::Tenant,
        Writer::Directory => Party::Directory,
    }
}
