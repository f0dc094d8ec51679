//! Warns of homes and folders that lie in somebody else's home. Apply refuses those that no admin can have meant.

use std::sync::Arc;

use flotilla_model::{FolderSpec, Name, RecordKind, Referrer, Root, State, User};

use crate::service::request::request_context;

/// The number of users that are examined per home. A home that a tenant has claimed has only that tenant's users.
const SAMPLE: usize = 16;

/// Returns a user of another tenant whose home equals or contains `home`. A tenant can claim any unused folder at the
/// top of a storage, also one that is meant to hold the homes of others.
pub(crate) fn other_tenant<'a>(state: &'a State, home: &Root, role: Option<&Name>) -> Option<&'a Arc<User>> {
    let around = std::iter::once(home.clone()).chain(home.ancestors());
    let mut claimable = around.filter(|root| !root.path().is_empty() && !root.is_on_own_store());
    claimable.find_map(|root| resident(state, &root, |other| other.role.is_some() && other.role.as_ref() != role))
}

/// Adds a warning to the response if a folder lies in the home of a tenant's user.
pub(super) fn warn_of_folder(state: &State, folder: &FolderSpec) {
    let Some(place) = folder.location() else { return };
    for (user, role) in state.tenants_around(&place) {
        request_context::warn(format!(
            "mapped_path: {} (role {role}) reaches this folder through its home",
            user.username
        ));
    }
}

/// Adds a warning to the response if a tenant may have added members to a group before it had mounts.
pub(super) fn warn_of_joined(state: &State, group: &Name) {
    if let Some(user) = members(state, group).find(|user| user.role.as_ref().is_some_and(|role| state.has_admin(role)))
    {
        let text = format!("a tenant may have added members such as {}, and they have the mounts now", user.username);
        request_context::warn(format!("virtual_folders: {text}"));
    }
}

/// Returns a warning about the first member of `group` who is locked out.
pub(super) fn lockout_warning(state: &State, group: &Name) -> Option<String> {
    members(state, group).find_map(|user| Some(format!("{} is locked out: {}", user.username, user.lockout()?)))
}

fn members<'a>(state: &'a State, group: &Name) -> impl Iterator<Item = &'a Arc<User>> + use<'a> {
    state.referrers(RecordKind::Group, group).filter_map(move |referrer| match referrer {
        Referrer::User(name) => state.user(name),
        _ => None,
    })
}

fn resident<'a>(state: &'a State, home: &Root, is_wanted: impl Fn(&User) -> bool) -> Option<&'a Arc<User>> {
    state.users_of_account(state.account_by_root(home)?.id).take(SAMPLE).find(|user| is_wanted(user))
}
