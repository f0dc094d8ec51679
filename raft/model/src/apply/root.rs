//! Roots and accounts: no root lies in the root of a limited account, and none contains one unless its users only read
//! (`docs/protocol.md` 4.1). So nothing is stored in a limited account that it is not charged for.

use imbl::OrdMap;

use super::{Scope, moves, raise_feature_level};
use crate::command::IMPORTS;
use crate::history::LeftHome;
use crate::index::AccountUsers;
use crate::{Account, AccountId, Effect, LogIndex, Name, Refusal, Root, State, User, UserSpec, Username, rights};

/// Refuses a home that would overlap. `before` is the user's present row: what only that user brings about does not count.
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

/// A home through which another user reaches into `home` to change it, or lives in it.
pub(super) fn shared_with(state: &State, user: &User, home: &Root) -> Option<Root> {
    let same = state.indices.accounts_by_root.get(home).map(|account| (home.clone(), *account));
    let reaches = |(other, account): &(Root, AccountId)| {
        let others = others(state, Some(user), *account);
        if other.contains(home) { others.writing > 0 } else { others.users > 0 }
    };
    same.into_iter().chain(overlapping(state, home)).find(reaches).map(|(other, _)| other)
}

/// Users of an account besides the one that is being changed.
fn others(state: &State, before: Option<&User>, account: AccountId) -> AccountUsers {
    let mut count = state.indices.account_users.get(&account).copied().unwrap_or_default();
    if let Some(user) = before.filter(|user| user.account == account) {
        count.users -= 1;
        count.writing -= u32::from(rights::allow_changes(&user.permissions));
        count.limited -= u32::from(!user.limits().is_none());
    }
    count
}

/// Roots in use above and below a root. Below, the first few decide: any one in use is in the way of a limited account,
/// and of the limited ones the first is enough.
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

/// Homes inside one home that are looked at; more are refused.
const MOST_INSIDE: usize = 2_000;

/// Refuses a home that an admin with a role may not give: one that is, contains or lies in a home of users without that role, or
/// that lies nowhere in what is the role's own. Its own are the homes of its users, all that is inside them, and the folder of the
/// user's name at the top of a storage, which is where users live of whom nothing else is said: if nothing of others lies there.
pub(super) fn check_own(
    state: &State,
    role: &Name,
    username: &Username,
    home: &Root,
    look: Look,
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
    if inside.by_ref().take(MOST_INSIDE).any(|(_, account)| is_shared(state, role, *account)) {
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
    check_left(state, role, home, look).or_else(refuse)
}

/// What is known of the files in a folder in which nobody lives.
#[derive(Clone, Copy)]
pub(super) enum Look {
    /// Nobody looked.
    None,
    /// A node looked: the folder was missing or empty when it had applied this index, or there is something.
    Taken { free_at: Option<LogIndex> },
}

/// Says why what lies in a folder without users may be of others than the role. What the last user there left is of that one's
/// role. Of the rest the log knows nothing: a node has looked, and since then nobody may have stored anything there.
fn check_left(state: &State, role: &Name, home: &Root, look: Look) -> Result<(), &'static str> {
    const OTHERS: &str = "files of others may lie there: ask an admin without a role";
    let homes = &state.history.homes;
    let left: Vec<&LeftHome> = homes.get(home).into_iter().chain(homes.inside(home).take(MOST_INSIDE + 1)).collect();
    let is_ours = left.len() <= MOST_INSIDE && left.iter().all(|row| row.role.as_ref() == Some(role));
    match look {
        _ if is_ours && homes.get(home).is_some() => Ok(()),
        Look::None if is_ours => Ok(()),
        Look::None | Look::Taken { free_at: None } => Err(OTHERS),
        Look::Taken { free_at: Some(seen) } if left.iter().any(|row| row.index > seen) => Err(OTHERS),
        Look::Taken { .. } if is_written(state, home) => Err("transfers of an earlier user there end: try again soon"),
        Look::Taken { .. } => Ok(()),
    }
}

/// Whether a node may still store something at or inside a folder.
fn is_written(state: &State, home: &Root) -> bool {
    let inside = inside(&state.indices.accounts_by_root, home).map(|(_, account)| account);
    let accounts = state.indices.accounts_by_root.get(home).into_iter().chain(inside);
    accounts.take(MOST_INSIDE).any(|account| state.account(*account).is_some_and(|row| !row.holders.is_empty()))
}

/// Remembers whose a folder was that a user leaves.
pub(super) fn left(scope: &mut Scope<'_>, user: &User) {
    if raise_feature_level::remembers(scope.state) {
        let row = LeftHome { root: user.home.clone(), role: user.role.clone(), index: scope.index };
        scope.meter.write(crate::snapshot::HOMES, &row.root, Some(&row));
        scope.state.history.homes.put(row);
    }
}

/// The keys of a user's own storage go when the user leaves that home.
pub(super) fn forget_filesystem(scope: &mut Scope<'_>, user: &User) {
    if let Some(secret) = scope.state.filesystem(&user.username).cloned() {
        scope.remove::<crate::SealedSecret>(&secret.name);
    }
}

/// Whether somebody without the role lives there.
fn is_shared(state: &State, role: &Name, account: AccountId) -> bool {
    let all = state.indices.account_users.get(&account).map_or(0, |count| count.users);
    all > state.indices.role_users.get(&(account, role.clone())).copied().unwrap_or_default()
}

/// The account of a root, made at the first use.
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
