//! Applies a user change by an admin with a role.
//!
//! Roles separate tenants. The admin can neither change users outside the role nor reach their files through a home
//! folder. Apply makes this check, because the state could change between an earlier check and the commit.

use std::sync::Arc;

use super::root::{self, Look};
use super::{Scope, create_user, delete_user, replace_user, update_user};
use crate::command::{ChangeOfRole, ChangeOfRoleSeen, UserChange};
use crate::{Name, Refusal, Reply, Root, User, Username};

pub(super) fn apply(scope: &mut Scope<'_>, command: &ChangeOfRole) -> Reply {
    judged(scope, command, Look::None)
}

/// Applies a change for which the proposing node has inspected the home folder.
pub(super) fn seen(scope: &mut Scope<'_>, command: &ChangeOfRoleSeen) -> Reply {
    judged(scope, &command.change, Look::Taken { free_at: command.free_at })
}

fn judged(scope: &mut Scope<'_>, command: &ChangeOfRole, look: Look) -> Reply {
    let role = &command.role;
    match &command.change {
        UserChange::Create(create) => {
            if scope.state.user(&create.username).is_none() {
                stays(role, create.spec.role.as_ref())?;
                root::check_own(scope.state, role, &create.username, &create.spec.home, look)?;
            }
            create_user::apply(scope, create)
        }
        UserChange::Update(update) => {
            let patch = &update.patch;
            let role_after = patch.role.as_ref().map_or(Some(role), Option::as_ref);
            let before = may_change(scope, role, &update.username, role_after, patch.home.as_ref(), look)?;
            let reply = update_user::apply(scope, update);
            moved(scope, &before);
            reply
        }
        UserChange::Replace(replace) => {
            let (role_after, home) = (replace.spec.role.as_ref(), Some(&replace.spec.home));
            let before = may_change(scope, role, &replace.username, role_after, home, look)?;
            let reply = replace_user::apply(scope, replace);
            moved(scope, &before);
            reply
        }
        UserChange::Delete(delete) => {
            own(scope, role, &delete.username)?;
            delete_user::apply(scope, delete)
        }
    }
}

/// Returns the user if it has `role`. Any other user is reported as not found, which hides its existence.
fn own(scope: &Scope<'_>, role: &Name, username: &Username) -> Result<Arc<User>, Refusal> {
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
    look: Look,
) -> Result<Arc<User>, Refusal> {
    let user = own(scope, role, username)?;
    stays(role, role_after)?;
    if let Some(home) = home_after.filter(|home| **home != user.home) {
        root::check_own(scope.state, role, username, home, look)?;
    }
    Ok(user)
}

/// Records the user's former home, if the home has changed.
fn moved(scope: &mut Scope<'_>, before: &User) {
    if scope.state.user(&before.username).is_some_and(|after| after.home != before.home) {
        root::left(scope, before);
    }
}

fn stays(role: &Name, after: Option<&Name>) -> Result<(), Refusal> {
    if after == Some(role) {
        return Ok(());
    }
    Err(super::validate::invalid("role", format_args!("users of an admin with the role {role} have that role")))
}
