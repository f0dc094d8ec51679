//! How entries below feature level `SEPARATE_SOURCES` keep a user disabled. They must keep that meaning.

use crate::apply::tenancy::{self, Change, Writer};
use crate::apply::{Scope, import};
use crate::level::DELEGATION;
use crate::record::tenancy::StatusLock;
use crate::{ImportedValues, Status, User, UserPatch, UserSpec, Username};

/// Sets or removes the lock that keeps a tenant from enabling a user.
pub(super) fn record_lock(scope: &mut Scope<'_>, Change { username, before, spec, .. }: Change<'_>) {
    if !tenancy::applies(scope.state) {
        return;
    }

    let is_lockable = spec.status == Status::Disabled && spec.role.is_some();
    if !is_lockable || before.is_none() {
        scope.remove::<StatusLock>(username);
    }

    // An edit of a user whom its own tenant has disabled sets no lock.
    if is_lockable && before.is_none_or(|user| user.role != spec.role || user.spec().status == Status::Enabled) {
        lock_if_operator(scope, username);
    }
}

/// Keeps a directory, an import and a tenant from enabling a user whom first they and then an admin have disabled.
pub(super) fn keep_disabled(scope: &mut Scope<'_>, user: &User, patch: &UserPatch) {
    if *patch != (UserPatch { status: Some(Status::Disabled), ..UserPatch::default() }) {
        return;
    }

    if let Some(mut row) = scope.state.last_answer(user).filter(|row| row.given.status == Status::Disabled).cloned() {
        (row.given.status, row.unedited_revision) = (Status::Enabled, 0);
        scope.put(row);
    }

    import::before_edit(scope, user);
    if let Some(row) = scope.get::<ImportedValues>(&user.username).filter(|row| row.given.status == Status::Disabled) {
        let given = UserSpec { status: Status::Enabled, ..row.given.clone() };
        scope.put(ImportedValues { username: user.username.clone(), given });
    }

    if user.role.is_some() {
        lock_if_operator(scope, &user.username);
    }
}

fn lock_if_operator(scope: &mut Scope<'_>, username: &Username) {
    if scope.writer == Writer::Operator && scope.state.feature_level() >= DELEGATION {
        // The size of an import's batch does not allow for this row.
        scope.beside_budget(|scope| scope.put(StatusLock { username: username.clone() }));
    }
}
