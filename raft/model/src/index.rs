//! Indices derived from the tables, so that apply never has to scan a table.

mod home_users;
mod roots;

use std::sync::Arc;

use home_users::HomeUsers;
use imbl::{OrdMap, OrdSet};
pub use roots::AccountUsers;
use roots::RootFolders;

use crate::{
    Account, AccountId, Epoch, LogIndex, Name, NodeId, Origin, RecordKind, Root, Session, Token, User, Username,
};

/// The number of sessions that one user has under one node lease, and the slots (units of `max_sessions`) that they
/// hold. After the lease ends, the counts remain until its sessions are deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SlotCount {
    pub sessions: u32,
    pub slots: u32,
    /// The part of `slots` held by sessions that are individually flagged for termination.
    pub marked_slots: u32,
}

/// A key that orders a user's sessions under one node lease by age. It holds the user, the node, the lease id, the log
/// index at which the session opened, and the session's number.
pub(crate) type SessionByAge = (Username, NodeId, Epoch, LogIndex, u64);

/// A record that references another one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Referrer {
    User(Username),
    Admin(Name),
    Group(Name),
    Folder(Name),
    Role(Name),
    Automation(Name),
}

impl std::fmt::Display for Referrer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Referrer::User(name) => write!(f, "user {name}"),
            Referrer::Admin(name) => write!(f, "admin {name}"),
            Referrer::Group(name) => write!(f, "group {name}"),
            Referrer::Folder(name) => write!(f, "folder {name}"),
            Referrer::Role(name) => write!(f, "role {name}"),
            Referrer::Automation(name) => write!(f, "automation {name}"),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Indices {
    pub sessions_by_age: OrdSet<SessionByAge>,
    pub slots: OrdMap<(Username, NodeId, Epoch), SlotCount>,
    pub accounts_by_root: OrdMap<Root, AccountId>,
    pub users_by_account: OrdMap<AccountId, HomeUsers>,
    /// The number of an account's users with each role.
    pub role_users: OrdMap<(AccountId, Name), u32>,
    /// The sums of `User::allotment` over each role's users, unless all are 0.
    pub allotted: OrdMap<Name, [u128; 3]>,
    /// The quota account of each folder that is a user's home. `limited_roots` is the subset in which a user has a
    /// quota.
    pub used_roots: OrdMap<Root, AccountId>,
    pub limited_roots: OrdMap<Root, AccountId>,
    pub folder_roots: OrdMap<Root, RootFolders>,
    /// The number of folders with a quota in each root.
    pub limited_folder_roots: OrdMap<Root, u32>,
    /// The records that reference each group, folder and role.
    pub referrers: OrdSet<(RecordKind, Name, Referrer)>,
    /// The links to folders, by the storage's name and the folder's path there.
    pub folder_links: OrdSet<(crate::StorageName, Vec<u8>, crate::LinkId)>,
    pub tokens_by_hash: OrdMap<[u8; 32], String>,
    /// Each admin's tokens, by expiry.
    pub tokens_by_admin: OrdSet<(Name, u64, String)>,
    /// The number of `Origin` rows of each source.
    pub source_users: OrdMap<Name, u32>,
    /// The name that each entry of a directory owns, by directory and id.
    pub names_by_entry: OrdMap<(String, String), Username>,
    /// The user of each bound name, which is in lower case here.
    pub users_by_bound_name: OrdMap<String, Username>,
    pub users_by_identity: OrdMap<crate::Identity, Username>,
    /// The names of the automations that may concern a set of users.
    pub automations: OrdMap<crate::Selector, OrdSet<Name>>,
    /// The automations that tell a user of the files that others store for it.
    pub announcing_automations: OrdSet<Name>,
    /// The key of each pending file's place, with its job and its automation.
    pub pending_files: OrdSet<(u64, u64, crate::AutomationId)>,
    /// The number in each pending file's side name, with its job and its automation.
    pub side_marks: OrdSet<(u64, u64, crate::AutomationId)>,
    /// The automatic bans, by their end.
    pub bans_by_end: OrdSet<(crate::LogTime, crate::BanKey)>,
}

impl Indices {
    pub fn session(&mut self, before: Option<&Session>, after: Option<&Session>) {
        if let Some(row) = before {
            self.count_slots(row, u32::wrapping_sub);
        }
        if let Some(row) = after {
            self.count_slots(row, u32::wrapping_add);
        }
        match (before, after) {
            (None, Some(row)) => _ = self.sessions_by_age.insert(by_age(row)),
            (Some(row), None) => _ = self.sessions_by_age.remove(&by_age(row)),
            _ => {}
        }
    }

    fn count_slots(&mut self, row: &Session, change: fn(u32, u32) -> u32) {
        let key = (row.username.clone(), row.id.node, row.id.epoch);
        let mut count = self.slots.get(&key).copied().unwrap_or_default();
        count.sessions = change(count.sessions, 1);
        count.slots = change(count.slots, row.slots);
        if row.cut.is_some() {
            count.marked_slots = change(count.marked_slots, row.slots);
        }
        if count == SlotCount::default() {
            self.slots.remove(&key);
        } else {
            self.slots.insert(key, count);
        }
    }

    pub fn user(&mut self, before: Option<&User>, after: Option<&Arc<User>>) {
        self.home(before, after);
        let after = after.map(|user| &**user);
        let named = |user: &User| (Referrer::User(user.username.clone()), user.references());
        if before.is_some_and(User::names_records) || after.is_some_and(User::names_records) {
            self.references(before.map(named), after.map(named));
        }
        before.into_iter().for_each(|user| self.allot(user, u128::wrapping_sub));
        after.into_iter().for_each(|user| self.allot(user, u128::wrapping_add));
        let belongs = |user: &User| user.role.clone().map(|role| (user.account, role));
        let (was, is) = (before.and_then(belongs), after.and_then(belongs));
        if was != is {
            was.into_iter().for_each(|key| count(&mut self.role_users, key, u32::wrapping_sub));
            is.into_iter().for_each(|key| count(&mut self.role_users, key, u32::wrapping_add));
        }
    }

    fn allot(&mut self, user: &User, change: fn(u128, u128) -> u128) {
        let Some(role) = user.role.as_ref().filter(|_| user.allotment() != [0; 3]) else { return };
        let sums = self.allotted.get(role).copied().unwrap_or_default();
        match [0, 1, 2].map(|at: usize| change(sums[at], user.allotment()[at].into())) {
            [0, 0, 0] => _ = self.allotted.remove(role),
            sums => _ = self.allotted.insert(role.clone(), sums),
        }
    }

    /// Updates `referrers` for a changed record.
    pub fn references(
        &mut self,
        before: Option<(Referrer, Vec<(RecordKind, Name)>)>,
        after: Option<(Referrer, Vec<(RecordKind, Name)>)>,
    ) {
        if let Some((referrer, named)) = before {
            for (kind, name) in named {
                self.referrers.remove(&(kind, name, referrer.clone()));
            }
        }
        if let Some((referrer, named)) = after {
            for (kind, name) in named {
                self.referrers.insert((kind, name, referrer.clone()));
            }
        }
    }

    pub fn token(&mut self, before: Option<&Token>, after: Option<&Token>) {
        let of_admin = |row: &Token| row.admin().map(|admin| (admin.clone(), row.expires_at, row.name.clone()));
        if let Some(row) = before {
            self.tokens_by_hash.remove(&row.hash);
            of_admin(row).map(|key| self.tokens_by_admin.remove(&key));
        }
        if let Some(row) = after {
            self.tokens_by_hash.insert(row.hash, row.name.clone());
            of_admin(row).map(|key| self.tokens_by_admin.insert(key));
        }
    }

    pub fn origin(&mut self, before: Option<&Origin>, after: Option<&Origin>) {
        before.into_iter().for_each(|row| count(&mut self.source_users, row.source.clone(), u32::wrapping_sub));
        after.into_iter().for_each(|row| count(&mut self.source_users, row.source.clone(), u32::wrapping_add));
    }

    /// Indexes a created or removed account. Updates need no work, because an account's root never changes.
    pub fn account(&mut self, before: Option<&Account>, after: Option<&Account>) {
        match (before, after) {
            (None, Some(account)) => _ = self.accounts_by_root.insert(account.root.clone(), account.id),
            (Some(account), None) => _ = self.accounts_by_root.remove(&account.root),
            _ => {}
        }
    }
}

fn count<K: Ord + Clone>(counts: &mut OrdMap<K, u32>, key: K, change: fn(u32, u32) -> u32) {
    match change(counts.get(&key).copied().unwrap_or_default(), 1) {
        0 => _ = counts.remove(&key),
        count => _ = counts.insert(key, count),
    }
}

fn by_age(row: &Session) -> SessionByAge {
    (row.username.clone(), row.id.node, row.id.epoch, row.opened_index, row.id.number)
}
