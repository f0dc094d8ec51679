//! Applies a user change by an admin with a role.
//!
//! Roles separate tenants. The admin can neither change users outside the role nor reach their files through a home
//! folder. Apply makes this check, because the state could change between an earlier check and the commit.

use std::sync::Arc;

use super::root::{self, HomeInspection};
use super::{Scope, create_user, delete_user, replace_user, update_user};
use crate::command::{InspectedTenantChange, TenantChange, UserChange};
use crate::{Name, Refusal, Reply, Root, User, Username};

pub(super) fn apply(scope: &mut Scope<'_>, command: &TenantChange) -> Reply {
    authorize_and_apply(scope, command, HomeInspection::None)
}

/// Applies a change for which the proposing node has inspected the home folder.
pub(super) fn apply_inspected(scope: &mut Scope<'_>, command: &InspectedTenantChange) -> Reply {
    authorize_and_apply(scope, &command.change, HomeInspection::Inspected { free_at: command.free_at })
}

fn authorize_and_apply(scope: &mut Scope<'_>, command: &TenantChange, inspection: HomeInspection) -> Reply {
    let role = &command.role;
    match &command.change {
        UserChange::Create(create) => {
            if scope.state.user(&create.username).is_none() {
                check_role_unchanged(role, create.spec.role.as_ref())?;
                root::check_own(scope.state, role, &create.username, &create.spec.home, inspection)?;
            }
            create_user::apply(scope, create)
        }
        UserChange::Update(update) => {
            let patch = &update.patch;
            let role_after = patch.role.as_ref().map_or(Some(role), Option::as_ref);
            let before = may_change(scope, role, &update.username, role_after, patch.home.as_ref(), inspection)?;
            let reply = update_user::apply(scope, update);
            record_former_home(scope, &before);
            reply
        }
        UserChange::Replace(replace) => {
            let (role_after, home) = (replace.spec.role.as_ref(), Some(&replace.spec.home));
            let before = may_change(scope, role, &replace.username, role_after, home, inspection)?;
            let reply = replace_user::apply(scope, replace);
            record_former_home(scope, &before);
            reply
        }
        UserChange::Delete(delete) => {
            user_of_role(scope, role, &delete.username)?;
            delete_user::apply(scope, delete)
        }
    }
}

/// Returns the user if it has `role`. Any other user is reported as not found, which hides its existence.
fn user_of_role(scope: &Scope<'_>, role: &Name, username: &Username) -> Result<Arc<User>, Refusal> {
    let user = scope.state.user(username).filter(|user| user.role.as_ref() == Some(role));
    user.cloned().ok_or_else(|| Refusal::UserNotFound { username: username.clone() })
}

/// Authorizes a change of an existing user, and returns that user. An unchanged home is always allowed.
fn may_change(
    scope: &Scope<'_>,
    role: &Name,
    username: &Username,
    role_after: Option<&Name>,
    home_after: Option<&Root>,
    inspection: HomeInspection,
) -> Result<Arc<User>, Refusal> {
    let user = user_of_role(scope, role, username)?;
    check_role_unchanged(role, role_after)?;
    if let Some(home) = home_after.filter(|home| **home != user.home) {
        root::check_own(scope.state, role, username, home, inspection)?;
    }
    Ok(user)
}

/// Records the user's former home, if the home has changed.
fn record_former_home(scope: &mut Scope<'_>, before: &User) {
    if scope.state.user(&before.username).is_some_and(|after| after.home != before.home) {
        root::record_former_home(scope, before);
    }
}

fn check_role_unchanged(role: &Name, after: Option<&Name>) -> Result<(), Refusal> {
    if after == Some(role) {
        return Ok(());
    }
    Err(super::validate::invalid("role", format_args!("users of an admin with the role {role} have that role")))
}
