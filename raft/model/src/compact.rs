//! Shrinks the rows that every user has, before they are stored. No value changes.
//!
//! A decoded row owns a copy of each value. Here it takes the equal value of a stored row instead.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use crate::{Account, CreditedInode, LogIndex, Origin, State, User};

/// The number of preceding users that are searched for equal values. Most users have one of a few sets of permissions,
/// so no pool of values is needed.
const NEIGHBOURS: usize = 8;

static NONE_CREDITED: LazyLock<Arc<BTreeMap<CreditedInode, LogIndex>>> = LazyLock::new(Arc::default);

pub(crate) fn user(row: &mut User, state: &State) {
    let near = Vec::from_iter(state.users.range(..=row.username.clone()).rev().take(NEIGHBOURS));
    share(&mut row.permissions, near.iter().map(|user| &user.permissions));
    share(&mut row.filters, near.iter().map(|user| &user.filters));
    share(&mut row.rules, near.iter().map(|user| &user.rules));
    share(&mut row.role, near.iter().map(|user| &user.role));
    share(&mut row.description, near.iter().map(|user| &user.description));
    share(&mut row.additional_info, near.iter().map(|user| &user.additional_info));
    match state.accounts.get(&row.account) {
        Some(account) => share(&mut row.home, [&account.root]),
        // A snapshot has the users before the accounts.
        None => row.home.share_storage(near.iter().map(|user| &user.home)),
    }
}

pub(crate) fn account(row: &mut Account, state: &State) {
    // A map keeps its first node when its last entry is removed.
    if row.holders.is_empty() {
        row.holders = BTreeMap::new();
    }
    if row.waiters.is_empty() {
        row.waiters = BTreeMap::new();
    }
    share(&mut row.credited, [&*NONE_CREDITED]);
    if state.accounts.get(&row.id).is_none() {
        match state.users_of_account(row.id).next() {
            Some(user) => share(&mut row.root, [&user.home]),
            None => row.root.share_storage(state.accounts.range(..).rev().take(NEIGHBOURS).map(|other| &other.root)),
        }
    }
}

pub(crate) fn origin(row: &mut Origin, state: &State) {
    let (user, source) = (state.users.get(&row.username), state.sources.get(&row.source));
    share(&mut row.username, user.map(|user| &user.username));
    share(&mut row.source, source.map(|source| &source.name));
}

/// Replaces a reference-counted value with the first equal one in `stored`.
fn share<'a, T: Clone + PartialEq + 'a>(value: &mut T, stored: impl IntoIterator<Item = &'a T>) {
    if let Some(equal) = stored.into_iter().find(|other| **other == *value) {
        value.clone_from(equal);
    }
}
