//! Warns of homes and folders that lie in somebody else's home. Apply refuses those that no admin can have meant.

use std::sync::Arc;

use flotilla_model::merge::has_placeholder;
use flotilla_model::{FolderSpec, GroupSpec, Membership, Name, RecordKind, Referrer, Root, State, User};

use super::request_context;

/// The number of users that are examined per home. A home that a tenant has claimed has only that tenant's users.
const SAMPLE: usize = 16;

/// Returns a user of another tenant whose home equals or contains `home`. A tenant can claim any unused folder at the
/// top of a storage, also one that is meant to hold the homes of others.
pub(super) fn other_tenant<'a>(state: &'a State, home: &Root, role: Option<&Name>) -> Option<&'a Arc<User>> {
    let around = std::iter::once(home.clone()).chain(home.ancestors());
    let mut claimable = around.filter(|root| !root.path().is_empty() && !root.is_on_own_store());
    claimable.find_map(|root| resident(state, &root, |other| other.role.is_some() && other.role.as_ref() != role))
}

/// Adds a warning to the response if the user's home or mounts overlap with the files of others.
pub(super) fn warn_of_member(state: &State, user: &User) {
    if let Some(text) = warning(state, user) {
        request_context::warn(text);
    }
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

/// Returns warnings about the first member of `group` who overlaps with others, and the first who is locked out.
pub(super) fn warnings_for_group(state: &State, group: &Name) -> Vec<String> {
    let locked_out = |user: &Arc<User>| Some(format!("{} is locked out: {}", user.username, user.lockout()?));
    let has_places = |spec: &GroupSpec| spec.home.is_some() || !spec.virtual_folders.is_empty();
    let has_places = state.record::<GroupSpec>(group).is_some_and(|row| has_places(&row.spec));
    let overlap = members(state, group).take_while(|_| has_places).find_map(|user| warning(state, user));
    overlap.into_iter().chain(members(state, group).find_map(locked_out)).collect()
}

fn members<'a>(state: &'a State, group: &Name) -> impl Iterator<Item = &'a Arc<User>> + use<'a> {
    state.referrers(RecordKind::Group, group).filter_map(move |referrer| match referrer {
        Referrer::User(name) => state.user(name),
        _ => None,
    })
}

fn warning(state: &State, user: &User) -> Option<String> {
    template_warning(state, user).or_else(|| Some(state.notable_overlap(user)?.to_string()))
}

fn template_warning(state: &State, user: &User) -> Option<String> {
    let primary = user.groups.iter().find(|one| one.membership == Membership::Primary)?;
    template(state, &primary.group)?;
    let outsider = resident(state, &user.home, |other| !other.groups.contains(primary));
    let other = outsider.or_else(|| other_tenant(state, &user.home, user.role.as_ref()))?;
    Some(format!("home_dir: group {} puts {} into the home of {}", primary.group, user.username, other.username))
}

/// Returns a group's home, if it differs between members.
fn template<'a>(state: &'a State, group: &Name) -> Option<&'a Root> {
    let home = state.record::<GroupSpec>(group)?.spec.home.as_ref();
    home.filter(|home| has_placeholder(home.path()))
}

fn resident<'a>(state: &'a State, home: &Root, is_wanted: impl Fn(&User) -> bool) -> Option<&'a Arc<User>> {
    state.users_of_account(state.account_by_root(home)?.id).take(SAMPLE).find(|user| is_wanted(user))
}
