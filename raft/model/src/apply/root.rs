//! The rules for nested home folders (roots), and the mapping from homes to quota accounts (protocol rule 4.1).
//!
//! No home may lie inside a home that has a quota. A home may contain one that has a quota only if the outer home's
//! users are read-only. So no user can write into a folder without being charged to its quota.

use imbl::OrdMap;

use super::{Scope, moves, raise_feature_level};
use crate::history::FormerHome;
use crate::index::AccountUsers;
use crate::level::IMPORTS;
use crate::{Account, AccountId, Effect, LogIndex, Name, Refusal, Root, State, User, UserSpec, Username, rights};

/// Refuses a home that would overlap another illegally. `before` is the user's current row, which is left out of the
/// check.
pub(super) fn check(state: &State, before: Option<&User>, spec: &UserSpec) -> Result<(), Refusal> {
    moves::check_home(state, before, spec)?;
    let members = |account: &AccountId| others(state, before, *account);
    let same = state.indices.accounts_by_root.get(&spec.home).map(members).unwrap_or_default();
    let limited = spec.is_limited() || same.limited > 0;
    let writing = same.writing > 0 || rights::allow_changes(&spec.permissions);
    let own = AccountUsers { users: 1, limited: limited.into(), writing: writing.into() };
    let readers_may = state.feature_level() >= IMPORTS;
    let in_the_way = |(other, account): &(Root, AccountId)| {
        let others = members(account);
        let (outer, inner) = if other.contains(&spec.home) { (others, own) } else { (own, others) };
        others.users > 0 && (outer.limited > 0 || inner.limited > 0 && (outer.writing > 0 || !readers_may))
    };
    match overlapping(state, &spec.home).find(in_the_way) {
        None => Ok(()),
        Some((other, _)) => Err(Refusal::RootOverlaps { root: spec.home.to_string(), other: other.to_string() }),
    }
}

/// Returns another user's home that equals `home`, lies inside it, or contains it with write access.
pub(super) fn shared_with(state: &State, user: &User, home: &Root) -> Option<Root> {
    let same = state.indices.accounts_by_root.get(home).map(|account| (home.clone(), *account));
    let reaches = |(other, account): &(Root, AccountId)| {
        let others = others(state, Some(user), *account);
        if other.contains(home) { others.writing > 0 } else { others.users > 0 }
    };
    same.into_iter().chain(overlapping(state, home)).find(reaches).map(|(other, _)| other)
}

/// Counts the users of an account, without the one that is being changed.
fn others(state: &State, before: Option<&User>, account: AccountId) -> AccountUsers {
    let mut count = state.indices.account_users.get(&account).copied().unwrap_or_default();
    if let Some(user) = before.filter(|user| user.account == account) {
        count.users -= 1;
        count.writing -= u32::from(rights::allow_changes(&user.permissions));
        count.limited -= u32::from(!user.limits().is_none());
    }
    count
}

/// Returns the homes that contain `root`, and a sample of the homes inside it: up to two of any kind and up to two with
/// a quota.
///
/// The sample is enough to find a conflict. If `root` has a quota, any home inside it conflicts. Otherwise only a home
/// with a quota can.
fn overlapping<'a>(state: &'a State, root: &'a Root) -> impl Iterator<Item = (Root, AccountId)> + 'a {
    let above = root.ancestors().filter_map(|above| {
        let account = *state.indices.accounts_by_root.get(&above)?;
        Some((above, account))
    });
    let below = |roots: &'a OrdMap<Root, AccountId>| {
        inside(roots, root).take(2).map(|(other, account)| (other.clone(), *account))
    };
    above.chain(below(&state.indices.used_roots)).chain(below(&state.indices.limited_roots))
}

fn inside<'a>(roots: &'a OrdMap<Root, AccountId>, root: &'a Root) -> impl Iterator<Item = (&'a Root, &'a AccountId)> {
    roots.range(root.first_inside()..).take_while(|(other, _)| root.contains(other))
}

/// The maximum number of nested homes that are examined. A home that contains more is refused.
const MAX_NESTED_HOMES: usize = 2_000;

/// Checks that an admin with `role` may assign `home`.
///
/// The home must not equal, contain or lie inside the home of a user without that role. It must also belong to the
/// role, which owns:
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
fn is_written(state: &State, home: &Root) -> bool {
    let inside = inside(&state.indices.accounts_by_root, home).map(|(_, account)| account);
    let accounts = state.indices.accounts_by_root.get(home).into_iter().chain(inside);
    accounts.take(MAX_NESTED_HOMES).any(|account| state.account(*account).is_some_and(|row| !row.holders.is_empty()))
}

/// Records the home that a user leaves, with the user's role.
pub(super) fn record_former_home(scope: &mut Scope<'_>, user: &User) {
    if raise_feature_level::remembers(scope.state) {
        let row = FormerHome { root: user.home.clone(), role: user.role.clone(), index: scope.index };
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
fn is_shared(state: &State, role: &Name, account: AccountId) -> bool {
    let all = state.indices.account_users.get(&account).map_or(0, |count| count.users);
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
