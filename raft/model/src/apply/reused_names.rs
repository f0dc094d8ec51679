//! Keeps a new user from inheriting what belonged to an earlier user of its name (protocol rule 21.7).

use super::tenancy::Writer;
use super::{Scope, validate};
use crate::level::BOUND_NAMES;
use crate::record::tenancy::{FormerDelivery, ReservedName};
use crate::{Automation, AutomationSpec, Destination, Effect, Name, Refusal, Selector, State, User, Username};

/// Refuses a reserved name to a tenant or a directory. An operator may give it, and is warned of the files.
pub(super) fn check(state: &State, writer: Writer, username: &Username, role: Option<&Name>) -> Result<(), Refusal> {
    if writer != Writer::Operator && state.is_reserved_for_others(username, role) {
        return Err(validate::invalid(
            "username",
            "files of others may lie under this name: choose another, or ask an admin without a role",
        ));
    }
    Ok(())
}

/// Ends the references to an earlier user of this name. They stay in their records, and match nobody.
pub(super) fn user_created(scope: &mut Scope<'_>, username: &Username) {
    if scope.state.feature_level() < BOUND_NAMES {
        return;
    }

    for mut automation in Vec::from_iter(scope.state.automations_naming(username).cloned()) {
        automation.spec.replaced_users.push(username.clone());
        automation.spec.replaced_users.sort();
        automation.revision = scope.index;

        scope.beside_budget(|scope| scope.put(automation));
        scope.effect(Effect::Settings);
    }
}

/// Reserves the name for the user's role, if files may lie in a folder of that name. Call this before a user may lose
/// such a folder, because the files stay.
pub(super) fn reserve(scope: &mut Scope<'_>, user: &User) {
    if scope.state.feature_level() < BOUND_NAMES || !may_have_named_folder(scope.state, user) {
        return;
    }

    scope.put(ReservedName { username: user.username.clone(), role: user.role.clone(), index: scope.index });
}

/// Keeps the names reserved that an automation's targets go by. Call this before it is changed or removed.
///
/// A group or a role may have a million users. So one row stands for them, and [`reserve`] reads it when a user leaves.
pub(super) fn reserve_for_automation(scope: &mut Scope<'_>, spec: &AutomationSpec) {
    if scope.state.feature_level() < BOUND_NAMES || spec.destinations().next().is_none() {
        return;
    }

    let has_named_target = spec.destinations().any(|to| has_username(scope.state, to));
    for selector in spec.selectors() {
        if let Selector::User(username) = &selector {
            if let Some(user) = scope.get::<User>(username) {
                scope.beside_budget(|scope| reserve(scope, &user));
            }
        } else if has_named_target {
            scope.beside_budget(|scope| scope.put(FormerDelivery { users: selector, index: scope.index }));
        }
    }
}

fn has_username(state: &State, to: &Destination) -> bool {
    let folder = to.folder.as_ref().and_then(|name| state.folders.get(name));
    to.path.contains("%username%") || folder.is_some_and(|row| row.spec.subpath.contains("%username%"))
}

fn may_have_named_folder(state: &State, user: &User) -> bool {
    let mut former = Selector::all_of(user).filter_map(|selector| state.former_deliveries.get(&selector));
    if former.any(|row| row.index >= user.incarnation) {
        return true;
    }

    // A disabled automation may have run before.
    let disabled = state.all_automations_near(user).filter(|row| row.spec.is_disabled);
    let mut places = state.places_of(user);
    places.extend(disabled.flat_map(|automation| state.targets_of(user, automation)));
    places.iter().any(|place| place.goes_by_name)
}

impl State {
    /// Returns whether a user of another role may have left files in a folder of this name.
    pub fn is_reserved_for_others(&self, username: &Username, role: Option<&Name>) -> bool {
        let Some(reserved) = self.reserved_names.get(username) else { return false };

        reserved.role.as_ref() != role || role.is_some_and(|role| self.role_since(role.as_str()) > reserved.index)
    }

    /// Returns the log index at which a role was created, or 0. What bears its name from before belongs to another role.
    pub fn role_since(&self, role: &str) -> crate::LogIndex {
        let row = Name::parse(role).ok().and_then(|name| self.roles.get(&name));
        row.map_or(0, |row| row.incarnation)
    }

    /// Returns the automations that name the present or last holder of a name.
    pub fn automations_naming<'a>(&'a self, username: &'a Username) -> impl Iterator<Item = &'a Automation> {
        let names = self.indices.automations.get(&Selector::User(username.clone())).into_iter().flatten();
        let all = names.filter_map(|name| self.automations.get(name));
        all.map(|row| &**row).filter(|row| !row.spec.replaced_users.contains(username))
    }

    /// Returns the users that an automation names, and that were removed.
    pub fn removed_users<'a>(&'a self, spec: &'a AutomationSpec) -> impl Iterator<Item = &'a Username> {
        spec.users.iter().filter(|name| spec.replaced_users.contains(name) || self.user(name).is_none())
    }
}
