//! Keeps tenants from standing in the way of groups, and from learning their names (protocol rule 21.5).

use super::{Change, Writer, applies, authorship, is_from_earlier, reach};
use crate::apply::root::{self, MAX_NESTED_HOMES};
use crate::apply::{change_user, validate};
use crate::level::CLOSED_EMPTY_GROUPS;
use crate::record::tenancy::HomeChoice;
use crate::{MemberOf, Membership, Name, RecordKind, Referrer, Refusal, Root, Rule, State, User, UserSpec};
use crate::{WallTime, merge};

/// Refuses a tenant's new membership, unless it is without effect and the tenant can see the group. A group that does
/// not exist gets the same refusal.
pub(in crate::apply) fn check_joined(state: &State, role: &Name, joined: &MemberOf) -> Result<(), Refusal> {
    let inherits = |user: &User| {
        user.role.as_ref() == Some(role)
            && user.groups.iter().any(|one| one.group == joined.group && one.membership != Membership::Plain)
    };
    let is_seen = || state.members_after(&joined.group, None).take(MAX_NESTED_HOMES).any(|user| inherits(user));
    match state.group_spec(&joined.group) {
        // Old logs hold such joins. Later ones are refused, because the user would get all that the group gains.
        Some(group) if !group.has_settings() && state.feature_level() < CLOSED_EMPTY_GROUPS => Ok(()),
        Some(group) if (joined.membership == Membership::Plain || !group.is_active) && is_seen() => Ok(()),
        _ => Err(validate::invalid(
            "groups",
            format_args!("only an admin without a role may add a user to {}, if there is such a group", joined.group),
        )),
    }
}

/// Returns whether a locked-out member would fit its groups, were it not for what its own tenant has set.
pub(in crate::apply) fn is_tenants_doing(state: &State, member: &User, now: WallTime) -> bool {
    let Some(role) = member.role.as_ref().filter(|role| applies(state) && state.has_admin(role)) else { return false };
    let (username, own) = (&member.username, member.spec());
    let rules = [Rule::Mounts(own.rules.mounts.clone())].into_iter().collect();
    let spec = UserSpec { groups: own.groups, role: own.role, rules, ..UserSpec::new(own.home) };
    let Ok(merged) = merge::merge(username, 0, &spec, |name| state.group_spec(name)) else { return false };
    let change = Change { writer: Writer::Operator, username, before: Some(member), spec: &spec, merged: &merged, now };
    let is_claimed = authorship::new_choice(state, change) == HomeChoice::Claimed;
    match change_user::merged(state, username, Some(member), &spec, now) {
        Ok(_) => is_claimed || reach::check(state, change).is_ok(),
        Err(Refusal::RootOverlaps { .. }) => is_claimed || is_nested_by_tenant(state, &merged.home, role),
        Err(_) => false,
    }
}

/// Returns whether the homes inside and around `home` are all the role's own, and its admin may have chosen one.
fn is_nested_by_tenant(state: &State, home: &Root, role: &Name) -> bool {
    let roots = &state.indices.used_roots;
    let inside = root::inside(roots, home).map(|(_, account)| account);
    let accounts = Vec::from_iter(home.ancestors().filter_map(|root| roots.get(&root)).chain(inside).copied());
    let may_be_claimed = |user: &User| match authorship::choice(state, user) {
        HomeChoice::Claimed => true,
        _ => is_from_earlier(state, user.revision) && user.home == *user.own_home(),
    };
    accounts.iter().all(|account| !root::is_shared(state, role, *account))
        && accounts.iter().flat_map(|account| state.users_of_account(*account)).any(|user| may_be_claimed(user))
}

impl State {
    /// Returns whether any admin has this role.
    pub fn has_admin(&self, role: &Name) -> bool {
        // Admins are the last kind of record that refers to a role.
        let end = (RecordKind::Role, role.clone(), Referrer::Group(role.clone()));
        let last = self.indices.referrers.range(..end).next_back();
        matches!(last, Some((RecordKind::Role, name, Referrer::Admin(_))) if name == role)
    }

    /// Returns all members of a group, if each is a tenant's user on whom the group has no effect. A tenant can add
    /// such members, so they must not keep the group from being removed.
    pub fn idle_members(&self, group: &Name) -> Option<Vec<std::sync::Arc<User>>> {
        let is_idle = |user: &User| {
            user.role.as_ref().is_some_and(|role| self.has_admin(role))
                && self.active_groups(&user.groups).all(|(one, _)| one.group != *group)
        };
        self.members_after(group, None).map(|user| is_idle(user).then(|| user.clone())).collect()
    }
}
