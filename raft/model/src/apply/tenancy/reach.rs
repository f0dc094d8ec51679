//! Decides whose files a user may reach (protocol rule 21.1). [`may_reach`] is the rule, and the rest finds the places
//! to which it applies.
//!
//! Places are compared by their paths. That misses the symlinks that other programs make, and two spellings of a folder
//! on a storage that ignores case. A new home such as `archive/kiosk` is also not compared with a virtual folder
//! `archive/%username%`, so the operator must create such homes before mounting the folder.

use std::fmt;
use std::iter::once;
use std::sync::Arc;

use super::{Change, Writer, authorship, leftovers};
use crate::apply::root::{MAX_NESTED_HOMES, inside};
use crate::apply::validate::invalid;
use crate::merge::has_placeholder;
use crate::record::tenancy::HomeChoice;
use crate::{AccountId, Mount, Name, Refusal, Root, State, User, Username};

/// The number of users of other roles that are examined in one home.
const MAX_STRANGERS: usize = 16;

/// Which of two overlapping places came last.
#[derive(Clone, Copy)]
enum Order {
    /// The home is put around files that are there.
    HomeLast,
    /// The files of another role, in a place that was chosen in this way, are put into the home.
    FilesLast(HomeChoice),
}

/// Returns whether a user whose home was chosen in this way may reach files of another role through it.
fn may_reach(home: HomeChoice, order: Order) -> bool {
    match (home, order) {
        (HomeChoice::Named, _) | (HomeChoice::Default, Order::HomeLast) => true,
        (HomeChoice::Default | HomeChoice::Template, Order::FilesLast(files)) => files == HomeChoice::Named,
        (HomeChoice::Claimed, _) | (HomeChoice::Template, Order::HomeLast) => false,
    }
}

/// A user whose home holds files of another role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overlap {
    pub username: Username,
    pub role: Option<Name>,
    pub place: Root,
    /// What lies there, such as `the home of ann (role east)`.
    pub files: String,
    /// Whether an admin without a role has named the user's home, or the other place within a home that no tenant or
    /// directory chose.
    pub is_intended: bool,
}

impl fmt::Display for Overlap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} reaches {}, which is {}", person(&self.username, self.role.as_ref()), self.place, self.files)
    }
}

fn person(username: &Username, role: Option<&Name>) -> String {
    format!("{username} ({})", role_text(role))
}

fn role_text(role: Option<&Name>) -> String {
    role.map_or_else(|| "no role".to_owned(), |role| format!("role {role}"))
}

/// A user with its home, stored or proposed.
#[derive(Clone, Copy)]
pub(super) struct Resident<'a> {
    pub username: &'a Username,
    pub role: Option<&'a Name>,
    pub home: &'a Root,
    pub choice: HomeChoice,
}

/// Refuses a new home, role or mount that breaks the rule. An overlap that exists already refuses no other change.
pub(super) fn check(state: &State, change: Change<'_>) -> Result<(), Refusal> {
    let Change { writer, username, before, merged, .. } = change;
    let choice = authorship::new_choice(state, change);
    let user = Resident { username, role: merged.role.as_ref(), home: &merged.home, choice };
    let of_same_role = before.filter(|before| before.role == merged.role);
    if of_same_role.is_none_or(|before| before.home != merged.home) {
        // A tenant's claim has had its inspection, and a user who keeps its home keeps its files.
        let is_inspected = writer == Writer::Tenant && merged.home == change.spec.home;
        let sees_leftovers = !is_inspected && before.is_none_or(|before| before.home != merged.home);
        check_home(state, user, sees_leftovers).map_err(|refusal| match (writer, user.role) {
            // The details name users of other tenants.
            (Writer::Tenant, Some(role)) => Refusal::HomeOfOthers {
                role: role.clone(),
                home: merged.home.to_string(),
                why: "files of others may lie there: ask an admin without a role".into(),
            },
            _ => refusal,
        })?;
    }
    let is_same =
        |had: &Mount, new: &Mount| !had.read_only && (&had.folder, &had.subpath) == (&new.folder, &new.subpath);
    let had = of_same_role.map_or(&[][..], |before| &before.rules.mounts[..]);
    let added = merged.rules.mounts.iter().filter(|new| !had.iter().any(|had| is_same(had, new)));
    refuse_unintended("virtual_folders", added.flat_map(|mount| around_mount(state, user, mount)))
}

fn check_home(state: &State, user: Resident<'_>, sees_leftovers: bool) -> Result<(), Refusal> {
    refuse_unintended("home_dir", around_home(state, user))?;
    if may_reach(user.choice, Order::HomeLast) {
        return Ok(());
    }
    let are_new = || sees_leftovers && leftovers::new_to_role(state, user.home, user.role).is_some();
    match within(state, user).or_else(|| left_within(state, user).filter(|_| are_new())) {
        None => Ok(()),
        Some(overlap) => Err(invalid(
            "home_dir",
            format_args!("{overlap}: choose another home, or make this one the user's own home_dir"),
        )),
    }
}

fn refuse_unintended(field: &str, overlaps: impl IntoIterator<Item = Overlap>) -> Result<(), Refusal> {
    let Some(overlap) = overlaps.into_iter().find(|overlap| !overlap.is_intended) else { return Ok(()) };
    let confirm = format!("`flotilla user update {} --home-dir` and its present home", overlap.username);
    Err(invalid(field, format_args!("{overlap}: choose another place, or allow that with {confirm}")))
}

/// Returns the tenants' users who reach the home of `user`.
pub(super) fn around_home(state: &State, user: Resident<'_>) -> Vec<Overlap> {
    around(state, user, user.home, user.choice, "the home")
}

/// Returns the tenants' users who reach what `user` writes through a mount.
pub(super) fn around_mount(state: &State, user: Resident<'_>, mount: &Mount) -> Vec<Overlap> {
    let is_template = state.folders.get(&mount.folder).is_some_and(|folder| has_placeholder(&folder.spec.subpath));
    // The operator's own users collect files from the homes of tenants in this way.
    if mount.read_only || user.role.is_none() && !is_template {
        return Vec::new();
    }
    let target = state.resolve_mount(user.username, user.role, mount).ok();
    let Some(place) = target.and_then(|target| target.root.join(&target.subpath).ok()) else { return Vec::new() };
    let choice = if is_template { HomeChoice::Template } else { HomeChoice::Named };
    around(state, user, &place, choice, &format!("folder {}, a mount", mount.folder))
}

fn around(state: &State, owner: Resident<'_>, place: &Root, choice: HomeChoice, what: &str) -> Vec<Overlap> {
    let accounts = once(place.clone()).chain(place.ancestors()).filter_map(|root| state.indices.used_roots.get(&root));
    let others = accounts.flat_map(|account| strangers(state, *account, owner.role));
    let overlap = |other: &Arc<User>| Overlap {
        username: other.username.clone(),
        role: other.role.clone(),
        place: place.clone(),
        files: format!("{what} of {}", person(owner.username, owner.role)),
        is_intended: may_reach(authorship::choice(state, other), Order::FilesLast(choice)),
    };
    // Users without a role are the operator's own, and may have homes around others.
    others.filter(|other| other.role.is_some() && other.username != *owner.username).map(overlap).collect()
}

/// Returns some of the users in a home who do not have `role`.
fn strangers<'a>(state: &'a State, account: AccountId, role: Option<&'a Name>) -> impl Iterator<Item = &'a Arc<User>> {
    let is_shared = role.is_none_or(|role| crate::apply::root::is_shared(state, role, account));
    let users = state.users_of_account(account).take(if is_shared { MAX_NESTED_HOMES } else { 0 });
    users.filter(move |other| other.role.as_ref() != role).take(MAX_STRANGERS)
}

/// Returns a home, a folder or an end of a move that lies in the home of `user` and belongs to others.
pub(super) fn within(state: &State, user: Resident<'_>) -> Option<Overlap> {
    let found = home_within(state, user).or_else(|| folder_within(state, user)).or_else(|| move_within(state, user));
    found.map(|(place, files)| user.reaches(place, files))
}

/// Returns a former home of another role that may have left files in the home of `user`.
pub(super) fn left_within(state: &State, user: Resident<'_>) -> Option<Overlap> {
    let row = leftovers::of_others(state, user.home, user.role)?;
    let place = if row.root.contains(user.home) { user.home } else { &row.root };
    Some(user.reaches(place.clone(), format!("in a former home or folder ({})", role_text(row.role.as_ref()))))
}

impl Resident<'_> {
    fn reaches(self, place: Root, files: String) -> Overlap {
        let is_intended = may_reach(self.choice, Order::HomeLast);
        Overlap { username: self.username.clone(), role: self.role.cloned(), place, files, is_intended }
    }
}

fn home_within(state: &State, user: Resident<'_>) -> Option<(Root, String)> {
    let roots = &state.indices.used_roots;
    let mut accounts = roots.get(user.home).into_iter().chain(inside(roots, user.home).map(|(_, account)| account));
    let stranger = |account: &AccountId| {
        let other = strangers(state, *account, user.role).find(|other| other.username != *user.username)?;
        Some((other.home.clone(), format!("the home of {}", person(&other.username, other.role.as_ref()))))
    };
    let found = accounts.by_ref().take(MAX_NESTED_HOMES).find_map(stranger);
    found.or_else(|| accounts.next().map(|_| (user.home.clone(), "a folder with too many homes to check".into())))
}

/// A folder with a fixed path may lie in a home that an operator has arranged.
fn folder_within(state: &State, user: Resident<'_>) -> Option<(Root, String)> {
    let is_claim = user.choice == HomeChoice::Claimed;
    let nested = inside(&state.indices.folder_roots, user.home).map(|(root, _)| root.clone());
    let roots = once(user.home.clone()).chain(nested).chain(user.home.ancestors());
    roots.flat_map(|root| state.folders_in(&root)).take(MAX_NESTED_HOMES).find_map(|folder| {
        let place = folder.spec.location().filter(|place| place == user.home || user.home.contains(place))?;
        (is_claim || has_placeholder(place.path())).then(|| (place, format!("folder {}", folder.name)))
    })
}

fn move_within(state: &State, user: Resident<'_>) -> Option<(Root, String)> {
    let is_foreign = |username: &Username| {
        username != user.username && state.user(username).is_none_or(|other| other.role.as_ref() != user.role)
    };
    state.moves().filter(|row| is_foreign(&row.username)).find_map(|row| {
        let place = row.reserved().find(|place| user.home.contains(place))?;
        Some((place.clone(), format!("an end of the move of {}", row.username)))
    })
}
