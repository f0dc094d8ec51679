//! Applies a user change by an admin with a role.
//!
//! Roles separate tenants. The admin can neither change users outside the role nor reach their files through a home
//! folder. Apply makes this check, because the state could change between an earlier check and the commit.

use std::sync::Arc;

use super::root::{self, HomeInspection};
use super::{Scope, create_user, delete_user, replace_user, tenancy, update_user};
use crate::UserSpec;
use crate::command::{InspectedTenantChange, TenantChange, UserChange};
use crate::level::TENANTS;
use crate::{Name, Refusal, Reply, Status, User, Username};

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
                check_nothing_granted(scope, None, &create.spec)?;
            }
            create_user::apply(scope, create)
        }
        UserChange::Update(update) => {
            let before = user_of_role(scope, role, &update.username)?;
            let mut spec = before.spec();
            update.patch.clone().apply(&mut spec);
            may_change(scope, role, &before, &spec, inspection)?;
            let reply = update_user::apply(scope, update);
            record_former_home(scope, &before);
            reply
        }
        UserChange::Replace(replace) => {
            let before = user_of_role(scope, role, &replace.username)?;
            may_change(scope, role, &before, &replace.spec, inspection)?;
            let reply = replace_user::apply(scope, replace);
            record_former_home(scope, &before);
            reply
        }
        UserChange::Delete(delete) => {
            let user = user_of_role(scope, role, &delete.username)?;
            scope.state.check_not_owned(&user, "username")?;
            super::status::check_tenant_may_open(scope.state, &user)?;
            tenancy::check_removal(scope.state, &user, scope.wall)?;
            delete_user::apply(scope, delete)
        }
    }
}

/// Returns the user if it has `role`. Any other user is reported as not found, which hides its existence.
fn user_of_role(scope: &Scope<'_>, role: &Name, username: &Username) -> Result<Arc<User>, Refusal> {
    let user = scope.state.user(username).filter(|user| user.role.as_ref() == Some(role));
    user.cloned().ok_or_else(|| Refusal::UserNotFound { username: username.clone() })
}

/// Authorizes a change of an existing user. An unchanged home is always allowed.
fn may_change(
    scope: &Scope<'_>,
    role: &Name,
    user: &User,
    spec: &UserSpec,
    inspection: HomeInspection,
) -> Result<(), Refusal> {
    // A replacement may lack the hash that it keeps, so the command itself compares the passwords.
    scope.state.check_owned_edit(user, &UserSpec { password_hash: user.password_hash.clone(), ..spec.clone() })?;
    check_role_unchanged(role, spec.role.as_ref())?;
    check_nothing_granted(scope, Some(user), spec)?;
    if spec.status == Status::Enabled {
        super::status::check_tenant_may_open(scope.state, user)?;
    }
    // Taking a group or a mount away may uncover a home or a mount that it has hidden.
    let merged = crate::merge::merge(&user.username, user.created_at, spec, |name| scope.state.group_spec(name))?;
    check_no_new_mount(&user.rules.mounts, &merged.rules.mounts)?;
    if spec.home != *user.own_home() || merged.home != user.home && merged.home == spec.home {
        root::check_own(scope.state, role, &user.username, &spec.home, inspection)?;
    }
    Ok(())
}

/// Refuses a new group with settings, a new mount and a new directory. Each could lead to the files of other tenants.
fn check_nothing_granted(scope: &Scope<'_>, before: Option<&User>, spec: &UserSpec) -> Result<(), Refusal> {
    if let Some(role) = spec.role.as_ref().filter(|_| scope.state.feature_level() >= TENANTS) {
        let mut joined = spec.groups.iter().filter(|one| before.is_none_or(|user| !user.groups.contains(one)));
        joined.try_for_each(|one| tenancy::check_joined(scope.state, role, one))?;
    }
    if scope.state.active_groups(&spec.groups).any(|(one, _)| before.is_none_or(|user| !user.groups.contains(one))) {
        return Err(not_for_tenants("groups", "add a user to a group with settings"));
    }
    let had = before.map(|user| user.own_rules().clone()).unwrap_or_default();
    if had.checked_by != spec.rules.checked_by {
        return Err(not_for_tenants("checked_by", "change a user's directory"));
    }
    check_no_new_mount(&had.mounts, &spec.rules.mounts)
}

fn check_no_new_mount(before: &[crate::Mount], after: &[crate::Mount]) -> Result<(), Refusal> {
    if after.iter().all(|mount| before.iter().any(|had| had.covers(mount))) {
        return Ok(());
    }
    Err(not_for_tenants("virtual_folders", "mount a folder, or widen a mount"))
}

fn not_for_tenants(field: &str, action: &str) -> Refusal {
    super::validate::invalid(field, format_args!("only an admin without a role may {action}"))
}

/// Records the user's former home, if the home has changed. From level [`TENANTS`] on, every change of a user does
/// that.
fn record_former_home(scope: &mut Scope<'_>, before: &User) {
    let has_moved = scope.state.user(&before.username).is_some_and(|after| after.home != before.home);
    if has_moved && scope.state.feature_level() < TENANTS {
        root::record_former_home(scope, before);
    }
}

fn check_role_unchanged(role: &Name, after: Option<&Name>) -> Result<(), Refusal> {
    if after == Some(role) {
        return Ok(());
    }
    Err(super::validate::invalid("role", format_args!("users of an admin with the role {role} have that role")))
}
