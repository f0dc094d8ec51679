//! Updates an account when its users, its folders or their limits change (protocol rules 4.4 and 17.3).

use std::collections::BTreeSet;

use super::Scope;
use super::decide::decide;
use super::update::{AccountUpdate, edit};
use crate::reply::AccountOutput;
use crate::{AccountId, FolderSpec, Limits, NodeId, State, User};

/// The account and the limits of a user or a folder, if it exists.
type Membership = Option<(AccountId, Limits)>;

/// Updates the quota accounts of a user that was created (`before` is `None`), changed, or deleted (`after` is `None`).
///
/// The user's row must already be updated, and its account must exist. A new or lowered limit makes all nodes return
/// their unused quota. Returns the nodes that must confirm the limit before it takes effect.
pub(in crate::apply) fn user_changed(
    scope: &mut Scope<'_>,
    before: Option<&User>,
    after: Option<&User>,
) -> BTreeSet<NodeId> {
    let membership = |user: &User| (user.account, user.limits());
    let mut nodes = member_changed(scope, before.map(membership), after.map(membership));
    if let Some((before, after)) = before.zip(after) {
        nodes.extend(lowered_by_mounts(scope.state, before, after));
    }
    nodes
}

/// Returns the user's nodes if a new mount lowers its limits in an account that it could reach before.
///
/// The account needs no recall, because the user cannot spend the grants of its former limits (protocol rule 4.2).
fn lowered_by_mounts(state: &State, before: &User, after: &User) -> Vec<NodeId> {
    let nodes = state.nodes_of_user(&after.username);
    if nodes.is_empty() || before.rules.mounts == after.rules.mounts {
        return Vec::new();
    }
    let known: BTreeSet<_> = before.rules.mounts.iter().map(|mount| &mount.folder).collect();
    let added = after.rules.mounts.iter().filter(|mount| !known.contains(&mount.folder));
    let lowers = added.filter_map(|mount| state.folders.get(&mount.folder)).any(|folder| {
        let was = state.folder_account(&folder.spec).and_then(|row| state.limits_in(before, row.id));
        was.is_some_and(|was| falls(was, state.folder_limits(&folder.spec)))
    });
    if lowers { nodes } else { Vec::new() }
}

/// Does for a folder what [`user_changed`] does for a user.
pub(in crate::apply) fn folder_changed(
    scope: &mut Scope<'_>,
    before: Option<&FolderSpec>,
    after: Option<&FolderSpec>,
) -> BTreeSet<NodeId> {
    let membership = |folder: &FolderSpec| Some((scope.state.folder_account(folder)?.id, folder.limits()));
    let (was, is) = (before.and_then(membership), after.and_then(membership));
    if before.map(|folder| &folder.subpath) == after.map(|folder| &folder.subpath) {
        return member_changed(scope, was, is);
    }
    // The folder may now span its root and so limit the other folders there. Its limits therefore count as new.
    let nodes = member_changed(scope, None, is);
    member_changed(scope, was, None);
    nodes
}

fn member_changed(scope: &mut Scope<'_>, before: Membership, after: Membership) -> BTreeSet<NodeId> {
    let mut concerned = BTreeSet::new();
    if before == after {
        return concerned;
    }
    let mut accounts: Vec<AccountId> = before.iter().chain(&after).map(|place| place.0).collect();
    accounts.dedup();
    for account in accounts {
        let there = |place: Membership| place.filter(|place| place.0 == account).map(|place| place.1);
        let (was, is) = (there(before), there(after));
        let _ = edit(scope, account, |update| {
            if limits_changed(update, was, is) {
                concerned.extend(update.live_holders().map(|(node, _)| node));
            }
            decide(update);
            Ok(AccountOutput::Nothing)
        });
    }
    concerned
}

/// Records a change of the limits of one user or folder. Returns whether a limit is new or lower.
fn limits_changed(update: &mut AccountUpdate<'_>, was: Option<Limits>, is: Option<Limits>) -> bool {
    let limited = |limits: Option<Limits>| u32::from(limits.is_some_and(|limits| !limits.is_none()));
    let had_limit = update.row.is_limited();
    update.row.limited_users = (update.row.limited_users + limited(is)).saturating_sub(limited(was));
    if !had_limit && update.row.is_limited() {
        update.row.limited_since = update.index;
    }
    if had_limit && !update.row.is_limited() {
        // Nodes now write without grants. If one dies, its unreported usage is unknown.
        let living: Vec<_> = update.row.holders.keys().filter(|key| update.alive(key.0, key.1)).copied().collect();
        for key in living {
            update.row.holders.entry(key).and_modify(|holder| holder.unlimited = true);
        }
    }
    let lowered = is.is_some_and(|is| falls(was.unwrap_or(Limits::NONE), is));
    // A new member's limits also bind the folders that are there already.
    let binds_folders = update.state().indices.folder_roots.contains_key(&update.row.root);
    if is.is_none() || lowered && (was.is_some() || binds_folders) {
        update.row.excused = update.index;
    }
    if lowered && !update.row.holders.is_empty() {
        update.row.recall = update.index;
    }
    lowered
}

fn falls(was: Limits, is: Limits) -> bool {
    is.bytes < was.bytes || is.files < was.files
}
