//! Decides whose files may lie in former homes (protocol rule 21.2).

use std::iter::once;

use super::{applies, is_from_earlier};
use crate::apply::root::{self, MAX_NESTED_HOMES};
use crate::apply::{Scope, validate};
use crate::command::{DirectoryCommand, ReleaseHome};
use crate::history::FormerHome;
use crate::{Command, CommandOutput, GroupSpec, Name, Reply, Root, State, User, UserSpec, Username, merge};

/// The number of former homes that one command forgets.
const MAX_RELEASED: usize = 1_000;

/// Returns whether the files of a former home belong to `role`. A new role with an old name inherits none.
fn belongs(state: &State, row: &FormerHome, role: Option<&Name>) -> bool {
    let existed = |role: &Name| state.roles.get(role).is_some_and(|role| role.incarnation <= row.index);
    row.role.as_ref() == role && role.is_none_or(existed)
}

/// Returns a former home that may have left files of another role in `home`.
pub(super) fn of_others<'a>(state: &'a State, home: &'a Root, role: Option<&Name>) -> Option<&'a FormerHome> {
    let homes = &state.history.homes;
    let mut rows = homes.get(home).into_iter().chain(homes.inside(home));
    let within = rows.by_ref().take(MAX_NESTED_HOMES).find(|row| !belongs(state, row, role));
    within.or_else(|| rows.next()).or_else(|| {
        let around = || once(home.clone()).chain(home.ancestors()).filter_map(move |root| homes.get(&root));
        let ours = around().filter(|row| belongs(state, row, role)).map(|row| row.index).max();
        around().find(|row| row.role.is_some() && !belongs(state, row, role) && Some(row.index) > ours)
    })
}

/// Like [`of_others`], but a home within a present home of the role gives the role nothing new.
pub(super) fn new_to_role<'a>(state: &'a State, home: &'a Root, role: Option<&Name>) -> Option<&'a FormerHome> {
    let mut accounts =
        once(home.clone()).chain(home.ancestors()).filter_map(|root| state.indices.used_roots.get(&root));
    let has_it = |role: &Name| accounts.any(|account| state.indices.role_users.contains_key(&(*account, role.clone())));
    if role.is_some_and(has_it) { None } else { of_others(state, home, role) }
}

/// Returns whether all files in `home` are known to be those of `role`. Earlier versions did not record every home
/// that a user left, so their rows prove nothing.
pub(in crate::apply) fn is_left_by(state: &State, home: &Root, role: &Name) -> bool {
    let is_recent = state.history.homes.get(home).is_none_or(|row| !is_from_earlier(state, row.index));
    is_recent && of_others(state, home, Some(role)).is_none()
}

/// Returns the role that owns the files in the home that `user` leaves. A home that roles have shared belongs to none.
pub(in crate::apply) fn owner_after<'a>(state: &State, user: &'a User) -> Option<&'a Name> {
    let shared = |row: &FormerHome| row.role != user.role && row.index > user.incarnation;
    user.role.as_ref().filter(|_| !(applies(state) && state.history.homes.get(&user.home).is_some_and(shared)))
}

/// Gives a folder that a node has found empty to a role, unless somebody may have written there since.
pub(in crate::apply) fn release(scope: &mut Scope<'_>, ReleaseHome { home, role, free_at }: &ReleaseHome) -> Reply {
    let (state, homes) = (&*scope.state, &scope.state.history.homes);
    let nested = Vec::from_iter(homes.inside(home).take(MAX_RELEASED).cloned());
    let around = once(home.clone()).chain(home.ancestors()).filter_map(|root| homes.get(&root));
    if around.chain(&nested).any(|row| row.index > *free_at) || root::is_written(state, home) {
        return Err(validate::invalid("home_dir", format_args!("{home} was in use a moment ago: try again soon")));
    }
    for row in nested {
        scope.meter.write(crate::snapshot::HOMES, &row.root, None::<&FormerHome>);
        scope.state.history.homes.remove(&row);
    }
    root::record_former_root(scope, home, role.as_ref());
    Ok(CommandOutput::Revision(scope.index))
}

impl State {
    /// Returns the homes that `command` would give out although other roles may have left files there, each with the
    /// role of its new user. The proposer releases those that it finds empty.
    pub fn homes_to_inspect(&self, command: &Command) -> Vec<(Root, Option<Name>)> {
        let doubtful = |username: &Username, spec: &UserSpec, changed: Option<(&Name, &GroupSpec)>| {
            let group =
                |name: &Name| changed.filter(|it| it.0 == name).map(|it| it.1).or_else(|| self.group_spec(name));
            let UserSpec { home, role, .. } = merge::merge(username, 0, spec, group).ok()?;
            let is_new = self.user(username).is_none_or(|user| user.home != home);
            let is_doubtful = is_new && new_to_role(self, &home, role.as_ref()).is_some();
            is_doubtful.then_some((home, role))
        };
        let one = match command {
            _ if !applies(self) => None,
            Command::CreateUser(create) => doubtful(&create.username, &create.spec, None),
            Command::ReplaceUser(replace) => doubtful(&replace.username, &replace.spec, None),
            Command::Directory(DirectoryCommand::Answer(answer)) => doubtful(&answer.username, &answer.spec, None),
            Command::Directory(DirectoryCommand::Identified(identified) | DirectoryCommand::Mapped(identified, _)) => {
                doubtful(&identified.answer.username, &identified.answer.spec, None)
            }
            Command::UpdateUser(update) => self.user(&update.username).and_then(|user| {
                let mut spec = user.spec();
                update.patch.clone().apply(&mut spec);
                doubtful(&user.username, &spec, None)
            }),
            Command::PutGroup(put) if self.group_spec(&put.name).is_some_and(|was| was.home != put.spec.home) => {
                let (members, changed) = (self.members_after(&put.name, None), Some((&put.name, &put.spec)));
                return members.filter_map(|user| doubtful(&user.username, &user.spec(), changed)).collect();
            }
            _ => None,
        };
        Vec::from_iter(one)
    }
}
