//! The retention rules of all users who reach one account's files (protocol rule 20.6). Paths are relative to the
//! storage, because each user may see a folder under another name.

use std::collections::HashSet;
use std::sync::Arc;

use flotilla_model::{AccountId, RecordKind, Referrer, Root, State, User};

use crate::VPath;
use crate::rules::patterns::{lowercase, path_below};

struct LocatedRule {
    /// The folder that the rule names. It is in lower case if the storage ignores case.
    path: Vec<u8>,
    is_exemption: bool,
}

#[derive(Default)]
pub(crate) struct SharedRules {
    by_user: Vec<Vec<LocatedRule>>,
    exempt: HashSet<Vec<u8>>,
    case_folding: bool,
}

impl SharedRules {
    pub fn in_account(state: &State, account: AccountId, case_folding: bool) -> Self {
        Self::of(state, account, case_folding, users_in(state, account).map(|user| &**user))
    }

    /// Returns only the rules of users with exemptions. `user` replaces its stored record, because a dry run changes
    /// it.
    pub(crate) fn exemptions(state: &State, account: AccountId, case_folding: bool, user: &User) -> Self {
        let others = users_in(state, account).map(|other| &**other).filter(|other| other.username != user.username);
        let exempting = others.chain([user]).filter(|user| user.rules.retention.iter().any(|rule| rule.hours == 0));
        Self::of(state, account, case_folding, exempting)
    }

    fn of<'a>(state: &State, account: AccountId, case_folding: bool, users: impl Iterator<Item = &'a User>) -> Self {
        let mut all = SharedRules { case_folding, ..SharedRules::default() };
        let Some(account) = state.account(account) else { return all };
        for user in users.filter(|user| !user.rules.retention.is_empty()) {
            let located = user.rules.retention.iter().filter_map(|rule| {
                let path = all.key(&locate(state, user, &rule.path, &account.root)?);
                Some(LocatedRule { path, is_exemption: rule.hours == 0 })
            });
            let rules = Vec::from_iter(located);
            all.exempt.extend(rules.iter().filter(|rule| rule.is_exemption).map(|rule| rule.path.clone()));
            all.by_user.push(rules);
        }
        all
    }

    fn key(&self, path: &VPath) -> Vec<u8> {
        if self.case_folding { lowercase(path.as_bytes()) } else { path.as_bytes().to_vec() }
    }

    /// Returns each user's deepest rule at or above `path`.
    fn deciding(&self, path: &VPath) -> impl Iterator<Item = &LocatedRule> {
        let path = self.key(path);
        self.by_user.iter().filter_map(move |rules| {
            let above = rules.iter().filter(|rule| path_below(&rule.path, &path, false).is_some());
            above.max_by_key(|rule| (rule.path.len(), rule.is_exemption))
        })
    }

    /// Returns whether an exemption names exactly this path.
    pub(crate) fn names(&self, path: &VPath) -> bool {
        !self.exempt.is_empty() && self.exempt.contains(&self.key(path))
    }

    /// Returns whether some user's rules keep the files in this folder.
    pub(crate) fn keeps(&self, folder: &VPath) -> bool {
        self.deciding(folder).any(|rule| rule.is_exemption)
    }

    /// Returns whether renaming a folder would move an exempt folder, or bring exempt files under a rule that removes
    /// them.
    pub fn loses_exemption(&self, from: &VPath, to: &VPath) -> bool {
        let source = self.key(from);
        self.exempt.iter().any(|exempt| path_below(&source, exempt, false).is_some())
            || self.keeps(from) && !self.keeps(to) && self.deciding(to).next().is_some()
    }
}

/// Returns the users who live in the account or mount one of its folders. A user may occur several times.
fn users_in(state: &State, account: AccountId) -> impl Iterator<Item = &Arc<User>> {
    let folders = state.account(account).into_iter().flat_map(move |row| state.folders_in(&row.root));
    let mounting = folders.flat_map(move |folder| state.referrers(RecordKind::Folder, &folder.name));
    let guests = mounting.flat_map(move |referrer| {
        let group = if let Referrer::Group(group) = referrer { Some(group) } else { None };
        let members = group.into_iter().flat_map(move |group| state.referrers(RecordKind::Group, group));
        members.chain([referrer]).filter_map(move |one| match one {
            Referrer::User(name) => state.user(name),
            _ => None,
        })
    });
    state.users_of_account(account).chain(guests)
}

/// Returns the path in the storage that a user sees as `path`, or `None` if it lies outside `within`.
fn locate(state: &State, user: &User, path: &str, within: &Root) -> Option<VPath> {
    let (root, rest) = match user.rules.mount_of(path.as_bytes()) {
        Some((mount, rest)) => (state.mounted_root(user, mount)?, rest),
        None => (user.home.clone(), path.trim_start_matches('/').as_bytes()),
    };
    (root == *within || within.contains(&root)).then(|| VPath::from_storage(root.path().into()).join(rest))
}
