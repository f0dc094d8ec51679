//! The rules for nested home folders (roots), and the mapping from homes to quota accounts (protocol rule 4.1).
//!
//! No home may lie inside a home that has a quota. A home may contain one that has a quota only if the outer home's
//! users are read-only. So no user can write into a folder without being charged to its quota. A virtual folder
//! counts as a user who writes (protocol rule 17.1).

use imbl::OrdMap;

use super::{Scope, moves, raise_feature_level, tenancy};
use crate::history::FormerHome;
use crate::index::AccountUsers;
use crate::level::{IMPORTS, TENANTS};
use crate::{Account, AccountId, Effect, FolderSpec, LogIndex, Name, Refusal, Root, State, User, UserSpec, Username};

/// One user or folder, with its root.
type Member<'a> = (&'a Root, AccountUsers);

/// Refuses a home that would overlap another illegally. `before` is the user's current row, which is left out of the
/// check.
pub(super) fn check(state: &State, before: Option<&User>, spec: &UserSpec) -> Result<(), Refusal> {
    moves::check_home(state, before, spec)?;
    let before = before.map(|user| (&user.home, AccountUsers::of_user(user)));
    check_member(state, before, (&spec.home, AccountUsers::of_home(spec.is_limited(), &spec.permissions)))
}

/// Does for a folder what [`check`] does for a user.
pub(super) fn check_folder(state: &State, before: Option<&FolderSpec>, spec: &FolderSpec) -> Result<(), Refusal> {
    let Some(root) = &spec.root else { return Ok(()) };
    let is_near = |other: &Root| root == other || root.contains(other) || other.contains(root);
    if let Some(row) = state.moves().find(|row| row.reserved().any(is_near)) {
        return Err(crate::MoveRefusal::Moving { username: row.username.clone() }.into());
    }
    let before = before.and_then(|folder| Some((folder.root.as_ref()?, AccountUsers::of_folder(folder))));
    check_member(state, before, (root, AccountUsers::of_folder(spec)))
}

fn check_member(state: &State, before: Option<Member<'_>>, (root, member): Member<'_>) -> Result<(), Refusal> {
    let own = others(state, before, root).with(u32::wrapping_add, member);
    // A deletion can leave such a root behind. That must not block the other changes of its members.
    if own.bypasses_folder_quota() && before != Some((root, member)) {
        return Err(Refusal::Invalid(format!(
            "quota: a folder with a quota cannot share {root} with a home or a folder that is written without one"
        )));
    }
    let readers_may = state.feature_level() >= IMPORTS;
    let in_the_way = |other: &Root| {
        let others = others(state, before, other);
        let (outer, inner) = if other.contains(root) { (others, own) } else { (own, others) };
        others.users > 0 && (outer.limited > 0 || inner.limited > 0 && (outer.writing > 0 || !readers_may))
    };
    match overlapping(state, root).find(in_the_way) {
        None => Ok(()),
        Some(other) => Err(Refusal::RootOverlaps { root: root.to_string(), other: describe(state, &other) }),
    }
}

/// Formats a root for a refusal. It names a folder that lives there, because no list of homes shows it.
fn describe(state: &State, root: &Root) -> String {
    state.folders_in(root).next().map_or_else(|| root.to_string(), |folder| format!("{root} (folder {})", folder.name))
}

/// Returns the root of another user or of a folder that equals `home`, lies inside it, or contains it with write
/// access.
pub(super) fn shared_with(state: &State, user: &User, home: &Root) -> Option<Root> {
    let reaches = |other: &Root| {
        let others = others(state, Some((&user.home, AccountUsers::of_user(user))), other);
        if other.contains(home) { others.writing > 0 } else { others.users > 0 }
    };
    std::iter::once(home.clone()).chain(overlapping(state, home)).find(reaches)
}

/// Counts the users and folders of a root, without the one that is being changed.
fn others(state: &State, before: Option<Member<'_>>, root: &Root) -> AccountUsers {
    let changed = before.filter(|before| before.0 == root).map(|before| before.1).unwrap_or_default();
    state.indices.members_of(root).with(u32::wrapping_sub, changed)
}

/// Returns the paths that contain `root`, and a sample of the roots inside it. For users and for folders, the sample
/// has up to two roots of any kind and up to two with a quota.
///
/// The sample is enough to find a conflict. If `root` has a quota, any root inside it conflicts. Otherwise only a root
/// with a quota can.
fn overlapping<'a>(state: &'a State, root: &'a Root) -> impl Iterator<Item = Root> + 'a {
    fn sample<'a, V>(roots: &'a OrdMap<Root, V>, root: &'a Root) -> impl Iterator<Item = Root> + 'a {
        inside(roots, root).take(2).map(|(other, _)| other.clone())
    }
    let indices = &state.indices;
    let homes = sample(&indices.used_roots, root).chain(sample(&indices.limited_roots, root));
    let folders = sample(&indices.folder_roots, root).chain(sample(&indices.limited_folder_roots, root));
    root.ancestors().chain(homes).chain(folders)
}

pub(super) fn inside<'a, V>(roots: &'a OrdMap<Root, V>, root: &'a Root) -> impl Iterator<Item = (&'a Root, &'a V)> {
    roots.range(root.first_inside()..).take_while(|(other, _)| root.contains(other))
}

/// The maximum number of nested homes that are examined. A home that contains more is refused.
pub(super) const MAX_NESTED_HOMES: usize = 2_000;

/// Checks that an admin with `role` may assign `home`.
///
/// The home must not equal, contain or lie inside the root of a folder, or the home of a user without that role. It
/// must also belong to the role, which owns:
///
/// - the homes of its users, and every folder inside them;
/// - the user's default home, unless other users' files may be there. That is the folder with the user's name at the
///   top of a storage.
pub(super) fn check_own(
    state: &State,
    role: &Name,
    username: &Username,
    home: &Root,
    inspection: HomeInspection,
) -> Result<(), Refusal> {
    let refuse = |why: &str| Err(Refusal::HomeOfOthers { role: role.clone(), home: home.to_string(), why: why.into() });
    let used = |root: &Root| state.indices.used_roots.get(root).copied();
    if std::iter::once(home.clone())
        .chain(overlapping(state, home))
        .any(|root| state.indices.folder_roots.contains_key(&root))
    {
        return refuse("it overlaps with a virtual folder: give another folder, or ask an admin without a role");
    }
    let mut is_own = false;
    if used(home).is_some_and(|account| is_shared(state, role, account)) {
        return refuse("it is the home of users whom you do not administer: give another folder");
    }
    is_own |= used(home).is_some();
    for account in home.ancestors().filter_map(|above| used(&above)) {
        if is_shared(state, role, account) {
            return refuse("it lies in the home of users whom you do not administer: give another folder");
        }
        is_own = true;
    }
    let mut inside = inside(&state.indices.used_roots, home);
    if inside.by_ref().take(MAX_NESTED_HOMES).any(|(_, account)| is_shared(state, role, *account)) {
        return refuse("it contains homes of users whom you do not administer: give another folder");
    }
    if inside.next().is_some() {
        return refuse("it contains too many homes to look at: an admin without a role can give it");
    }
    if is_own {
        return Ok(());
    }
    if home.path() != username.as_str() {
        return refuse("give the folder of the user's name at the top of a storage, or one in a home of your users");
    }
    check_leftover_files(state, role, home, inspection).or_else(refuse)
}

/// The result of inspecting a folder that is no user's home.
#[derive(Clone, Copy)]
pub(super) enum HomeInspection {
    /// The folder was not inspected.
    None,
    /// A node inspected the folder. If the folder was missing or empty, `free_at` is the last log index that the node
    /// had applied before the inspection.
    Inspected { free_at: Option<LogIndex> },
}

/// Checks that an unused folder holds no files from outside `role`. The error is the reason why it may.
///
/// Files that the last user left belong to that user's role. The log knows nothing about other files. For those it
/// relies on a node's inspection, provided that no user can have written there since.
fn check_leftover_files(
    state: &State,
    role: &Name,
    home: &Root,
    inspection: HomeInspection,
) -> Result<(), &'static str> {
    const OTHERS: &str = "files of others may lie there: ask an admin without a role";
    let homes = &state.history.homes;
    let left: Vec<&FormerHome> =
        homes.get(home).into_iter().chain(homes.inside(home).take(MAX_NESTED_HOMES + 1)).collect();
    let is_ours = left.len() <= MAX_NESTED_HOMES && left.iter().all(|row| row.role.as_ref() == Some(role));
    let is_ours = is_ours && (state.feature_level() < TENANTS || tenancy::is_left_by(state, home, role));
    match inspection {
        _ if is_ours && homes.get(home).is_some() => Ok(()),
        HomeInspection::None if is_ours => Ok(()),
        HomeInspection::None | HomeInspection::Inspected { free_at: None } => Err(OTHERS),
        HomeInspection::Inspected { free_at: Some(seen) } if left.iter().any(|row| row.index > seen) => Err(OTHERS),
        HomeInspection::Inspected { .. } if is_written(state, home) => {
            Err("transfers of an earlier user there end: try again soon")
        }
        HomeInspection::Inspected { .. } => Ok(()),
    }
}

/// Returns whether a node may still be writing to `home` or a folder inside it.
pub(super) fn is_written(state: &State, home: &Root) -> bool {
    let inside = inside(&state.indices.accounts_by_root, home).map(|(_, account)| account);
    let accounts = state.indices.accounts_by_root.get(home).into_iter().chain(inside);
    accounts.take(MAX_NESTED_HOMES).any(|account| state.account(*account).is_some_and(|row| !row.holders.is_empty()))
}

/// Records the home that a user leaves, with the user's role.
pub(super) fn record_former_home(scope: &mut Scope<'_>, user: &User) {
    let owner = tenancy::owner_after(scope.state, user);
    record_former_root(scope, &user.home, owner);
}

/// Records the home that a changed user leaves. Retention spares a former home, so one within the new home is recorded
/// only if there are roles to keep apart.
pub(super) fn record_change_of_home(scope: &mut Scope<'_>, before: &User, after: &User) {
    let keeps_files = after.home == before.home || after.home.contains(&before.home) && !tenancy::applies(scope.state);
    if scope.state.feature_level() >= TENANTS && !keeps_files {
        record_former_home(scope, before);
    }
}

/// Records that the files left in `root` belong to `role`, or to no tenant.
pub(super) fn record_former_root(scope: &mut Scope<'_>, root: &Root, role: Option<&Name>) {
    if raise_feature_level::remembers(scope.state) {
        let row = FormerHome { root: root.clone(), role: role.cloned(), index: scope.index };
        scope.meter.write(crate::snapshot::HOMES, &row.root, Some(&row));
        scope.state.history.homes.put(row);
    }
}

/// Deletes the credentials of a user's own storage, when the user's home is no longer there.
pub(super) fn forget_filesystem(scope: &mut Scope<'_>, user: &User) {
    if let Some(secret) = scope.state.filesystem(&user.username).cloned() {
        scope.remove::<crate::SealedSecret>(&secret.name);
    }
}

/// Returns whether the account has a user without `role`.
pub(super) fn is_shared(state: &State, role: &Name, account: AccountId) -> bool {
    let all = state.indices.users_of(account).users;
    all > state.indices.role_users.get(&(account, role.clone())).copied().unwrap_or_default()
}

/// Returns the account of a root, creating it on first use.
pub(super) fn account(scope: &mut Scope<'_>, root: &Root) -> AccountId {
    if let Some(account) = scope.state.indices.accounts_by_root.get(root) {
        return *account;
    }
    let id = next_account(scope);
    scope.put(Account::new(id, root.clone(), scope.index));
    scope.effect(Effect::Account(id));
    id
}

pub(super) fn next_account(scope: &mut Scope<'_>) -> AccountId {
    scope.state.meta.last_account = AccountId(scope.index.max(scope.state.meta.last_account.0 + 1));
    scope.state.meta.last_account
}
