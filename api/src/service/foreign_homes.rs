//! Finds out whether a home that no admin has typed, but a template or a directory has made, is somebody else's.

use std::sync::Arc;

use flotilla_model::{GroupSpec, Membership, Name, RecordKind, Referrer, Root, State, User};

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

/// Adds a warning to the response if the template of the user's primary group leads into somebody else's home.
pub(super) fn warn_of_member(state: &State, user: &User) {
    if let Some(text) = warning(state, user) {
        request_context::warn(text);
    }
}

/// Returns that warning for the first member of `group` who needs it.
pub(super) fn warning_for_group(state: &State, group: &Name) -> Option<String> {
    template(state, group)?;
    state.referrers(RecordKind::Group, group).find_map(|referrer| match referrer {
        Referrer::User(name) => warning(state, state.user(name)?),
        _ => None,
    })
}

fn warning(state: &State, user: &User) -> Option<String> {
    let primary = user.groups.iter().find(|one| one.membership == Membership::Primary)?;
    template(state, &primary.group)?;
    let outsider = resident(state, &user.home, |other| !other.groups.contains(primary));
    let other = outsider.or_else(|| other_tenant(state, &user.home, user.role.as_ref()))?;
    Some(format!("home_dir: group {} puts {} into the home of {}", primary.group, user.username, other.username))
}

/// Returns a group's home, if it differs between members.
fn template<'a>(state: &'a State, group: &Name) -> Option<&'a Root> {
    let home = state.record::<GroupSpec>(group)?.spec.home.as_ref();
    home.filter(|home| home.path().contains("%username%") || home.path().contains("%role%"))
}

fn resident<'a>(state: &'a State, home: &Root, is_wanted: impl Fn(&User) -> bool) -> Option<&'a Arc<User>> {
    state.users_of_account(state.account_by_root(home)?.id).take(SAMPLE).find(|user| is_wanted(user))
}
