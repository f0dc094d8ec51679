//! Tracks who chose a user's home, and which of its entries a tenant has edited.

use std::collections::{BTreeMap, BTreeSet};

use super::{Change, Writer, applies};
use crate::apply::Scope;
use crate::command::UpdateUser;
use crate::merge::has_placeholder;
use crate::record::tenancy::{Authorship, HomeChoice, PathEntries};
use crate::{MemberOf, Mount, Root, State, User, UserPatch, Username, rights};

/// Stores the authorship of a change that is accepted.
pub(in crate::apply) fn record(scope: &mut Scope<'_>, change: Change<'_>) {
    crate::apply::status::record(scope, change);
    if !applies(scope.state) {
        return;
    }
    let (home, granted) = match change.spec.role {
        Some(_) => (home_mark(scope.state, change), granted(scope.state, change)),
        None => (None, None),
    };
    store(scope, Authorship { username: change.username.clone(), home, granted });
}

/// Takes an operator's patch that sets nothing but the home as the statement that this home is meant.
pub(in crate::apply) fn confirm_home(scope: &mut Scope<'_>, UpdateUser { username, patch, .. }: &UpdateUser) {
    let Some(home) = patch.home.clone().filter(|_| scope.writer == Writer::Operator && applies(scope.state)) else {
        return;
    };
    let has_role = scope.state.user(username).is_some_and(|user| user.role.is_some());
    if has_role && *patch == (UserPatch { home: Some(home.clone()), ..UserPatch::default() }) {
        let granted = scope.get::<Authorship>(username).and_then(|row| row.granted.clone());
        store(scope, Authorship { username: username.clone(), home: Some((home, HomeChoice::Named)), granted });
    }
}

pub(super) fn store(scope: &mut Scope<'_>, row: Authorship) {
    if row.home.is_none() && row.granted.is_none() {
        scope.remove::<Authorship>(&row.username);
    } else if scope.get::<Authorship>(&row.username).as_deref() != Some(&row) {
        scope.put(row);
    }
}

fn home_mark(state: &State, Change { writer, username, before, spec, .. }: Change<'_>) -> Option<(Root, HomeChoice)> {
    if before.is_some_and(|user| *user.own_home() == spec.home) {
        return state.authorships.get(username)?.home.clone();
    }
    (writer != Writer::Operator).then(|| (spec.home.clone(), HomeChoice::Claimed))
}

/// Returns how the home that is in force after a change was chosen.
pub(super) fn new_choice(state: &State, change: Change<'_>) -> HomeChoice {
    let Change { username, spec, merged, .. } = change;
    if merged.home != spec.home {
        return choice_of_group(state, &spec.groups, &merged.home);
    }
    own_choice(username, &spec.home, home_mark(state, change).as_ref())
}

/// Returns how a user's present home was chosen.
pub(super) fn choice(state: &State, user: &User) -> HomeChoice {
    if user.home != *user.own_home() {
        return choice_of_group(state, &user.groups, &user.home);
    }
    let mark = state.authorships.get(&user.username).and_then(|row| row.home.as_ref());
    match own_choice(&user.username, &user.home, mark) {
        // The source of an import states each home.
        HomeChoice::Default if state.origin(&user.username).is_some() => HomeChoice::Named,
        other => other,
    }
}

fn own_choice(username: &Username, home: &Root, mark: Option<&(Root, HomeChoice)>) -> HomeChoice {
    match mark {
        Some((root, choice)) if root == home => *choice,
        _ if home.path() == username.as_str() => HomeChoice::Default,
        _ => HomeChoice::Named,
    }
}

/// A member who is locked out may have a home that its group no longer names.
fn choice_of_group(state: &State, memberships: &[MemberOf], home: &Root) -> HomeChoice {
    match state.group_with_home(memberships).and_then(|name| state.group_spec(name)?.home.as_ref()) {
        Some(named) if named == home && !has_placeholder(named.path()) => HomeChoice::Named,
        _ => HomeChoice::Template,
    }
}

/// Returns the user's own entries after a change, without the edits of its tenant. Returns `None` if there are none.
pub(super) fn granted(state: &State, change: Change<'_>) -> Option<PathEntries> {
    let Change { writer, username, before, spec, merged, .. } = change;
    let stored = state.authorships.get(username).and_then(|row| row.granted.clone());
    if stored.is_none() && writer != Writer::Tenant {
        return None;
    }
    let (was, is) = (before.map(|user| PathEntries::of(&user.spec())).unwrap_or_default(), PathEntries::of(spec));
    let mut granted = stored.unwrap_or_else(|| was.clone());
    if writer != Writer::Tenant {
        copy_changes(&mut granted.permissions, &was.permissions, &is.permissions);
        copy_changes(&mut granted.patterns, &was.patterns, &is.patterns);
        copy_changes(&mut granted.retention, &was.retention, &is.retention);
    }
    let mounts = &merged.rules.mounts;
    forget_outside(&mut granted.permissions, &is.permissions, mounts);
    forget_outside(&mut granted.patterns, &is.patterns, mounts);
    forget_outside(&mut granted.retention, &is.retention, mounts);
    // An operator who adds the first mount accepts the permissions that the user has on `/`.
    granted.permissions.entry("/".into()).or_insert_with(|| is.permissions.get("/").cloned().unwrap_or_default());
    (granted != is).then_some(granted)
}

fn copy_changes<T: Clone + PartialEq>(
    granted: &mut BTreeMap<String, T>,
    was: &BTreeMap<String, T>,
    is: &BTreeMap<String, T>,
) {
    for path in BTreeSet::from_iter(was.keys().chain(is.keys())) {
        match is.get(path) {
            entry if entry == was.get(path) => {}
            Some(entry) => _ = granted.insert(path.clone(), entry.clone()),
            None => _ = granted.remove(path),
        }
    }
}

/// Drops the entries that the tenant has changed where they concern no mount.
fn forget_outside<T: PartialEq>(granted: &mut BTreeMap<String, T>, own: &BTreeMap<String, T>, mounts: &[Mount]) {
    granted.retain(|path, entry| own.get(path) == Some(&*entry) || concerns_mount(path, mounts));
}

/// Returns whether an entry's path can match a folder at, above or inside a mount.
pub(super) fn concerns_mount(path: &str, mounts: &[Mount]) -> bool {
    mounts.iter().any(|mount| {
        rights::components_match(path, mount.virtual_path.as_bytes())
            || rights::components_match(&path.to_lowercase(), mount.virtual_path.to_lowercase().as_bytes())
    })
}
