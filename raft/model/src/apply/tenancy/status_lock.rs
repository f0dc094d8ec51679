//! Keeps a tenant from enabling a user whom an admin without a role has disabled.

use super::{Change, Writer};
use crate::apply::Scope;
use crate::apply::validate::invalid;
use crate::level::DELEGATION;
use crate::record::tenancy::StatusLock;
use crate::{Refusal, State, Status, User, Username};

/// Refuses a tenant's change that enables or removes a locked user. A removed user could be added again.
pub(in crate::apply) fn check_unlocked(state: &State, username: &Username) -> Result<(), Refusal> {
    if state.status_locks.get(username).is_none() {
        return Ok(());
    }
    let why =
        format!("an admin without a role has disabled {username}, and only such an admin can enable or remove it");
    Err(invalid("status", why))
}

/// Sets or removes the lock for a change that is accepted.
pub(super) fn record(scope: &mut Scope<'_>, Change { username, before, spec, .. }: Change<'_>) {
    let is_lockable = spec.status == Status::Disabled && spec.role.is_some();
    if !is_lockable || before.is_none() {
        scope.remove::<StatusLock>(username);
    }

    // An edit of a user whom its own tenant has disabled sets no lock.
    if is_lockable && before.is_none_or(|user| user.role != spec.role || user.spec().status == Status::Enabled) {
        lock_if_operator(scope, username);
    }
}

/// Locks a user whom first its tenant and then an operator have disabled.
pub(in crate::apply) fn keep_disabled(scope: &mut Scope<'_>, user: &User) {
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
