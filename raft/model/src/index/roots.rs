//! Indexes the users and folders that live in each root, for protocol rules 4.1 and 17.2.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use super::{HomeUsers, Indices, count};
use crate::rights::{Permissions, allow_changes};
use crate::{AccountId, Folder, FolderSpec, Limits, Name, Root, User};

/// The numbers of the users and folders in a root. A folder counts as a user who writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccountUsers {
    pub users: u32,
    pub limited: u32,
    pub writing: u32,
    /// The users who write and have no limit. Folders are not included.
    unlimited_writers: u32,
    limited_folders: u32,
    unlimited_folders: u32,
    /// The users and folders that have a limit and span the whole root.
    spanning: u32,
}

/// The folders of one root.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RootFolders {
    pub names: OrdSet<Name>,
    pub count: AccountUsers,
    /// The limits of the folders that span the whole root, each with its number of folders.
    pub spanning_limits: OrdMap<Limits, u32>,
}

impl AccountUsers {
    pub fn of_home(is_limited: bool, permissions: &Permissions) -> Self {
        let (limited, writes) = (is_limited.into(), allow_changes(permissions));
        let unlimited_writers = (writes && !is_limited).into();
        Self { users: 1, limited, writing: writes.into(), unlimited_writers, spanning: limited, ..Self::default() }
    }

    pub fn of_user(user: &User) -> Self {
        Self::of_home(!user.limits().is_none(), &user.permissions)
    }

    pub fn of_folder(folder: &FolderSpec) -> Self {
        let limited = u32::from(!folder.limits().is_none());
        let spanning = if folder.subpath.is_empty() { limited } else { 0 };
        Self {
            users: 1,
            limited,
            writing: 1,
            unlimited_writers: 0,
            limited_folders: limited,
            unlimited_folders: 1 - limited,
            spanning,
        }
    }

    /// Adds or subtracts `other`.
    pub fn with(self, change: fn(u32, u32) -> u32, other: Self) -> Self {
        Self {
            users: change(self.users, other.users),
            limited: change(self.limited, other.limited),
            writing: change(self.writing, other.writing),
            unlimited_writers: change(self.unlimited_writers, other.unlimited_writers),
            limited_folders: change(self.limited_folders, other.limited_folders),
            unlimited_folders: change(self.unlimited_folders, other.unlimited_folders),
            spanning: change(self.spanning, other.spanning),
        }
    }

    /// Returns whether a folder has a quota although somebody can write to the root without any.
    pub fn bypasses_folder_quota(self) -> bool {
        self.limited_folders > 0 && (self.unlimited_writers > 0 || self.unlimited_folders > 0 && self.spanning == 0)
    }
}

impl Indices {
    /// Counts the users whose home is `root`.
    pub fn users_in(&self, root: &Root) -> AccountUsers {
        self.used_roots.get(root).map(|account| self.users_of(*account)).unwrap_or_default()
    }

    /// Counts the users whose home is the account's root.
    pub fn users_of(&self, account: AccountId) -> AccountUsers {
        self.users_by_account.get(&account).map(HomeUsers::count).unwrap_or_default()
    }

    /// Counts the users and the folders of `root`.
    pub fn members_of(&self, root: &Root) -> AccountUsers {
        let folders = self.folder_roots.get(root).map(|folders| folders.count).unwrap_or_default();
        self.users_in(root).with(u32::wrapping_add, folders)
    }

    pub(super) fn home(&mut self, before: Option<&User>, after: Option<&Arc<User>>) {
        if let Some(user) = before
            && let Some(others) = self.users_by_account.remove(&user.account).and_then(|users| users.without(user))
        {
            self.users_by_account.insert(user.account, others);
        }
        if let Some(user) = after {
            match self.users_by_account.get_mut(&user.account) {
                Some(users) => users.add(user),
                None => _ = self.users_by_account.insert(user.account, HomeUsers::One(Arc::clone(user))),
            }
        }
        for user in before.into_iter().chain(after.map(|user| &**user)) {
            let users = self.users_of(user.account);
            note(&mut self.used_roots, user, users.users > 0);
            note(&mut self.limited_roots, user, users.limited > 0);
        }
    }

    pub fn folder(&mut self, before: Option<&Folder>, after: Option<&Folder>) {
        before.into_iter().for_each(|row| self.count_folder(row, false));
        after.into_iter().for_each(|row| self.count_folder(row, true));
    }

    fn count_folder(&mut self, Folder { name, spec, .. }: &Folder, is_added: bool) {
        let Some(root) = &spec.root else { return };
        let change = if is_added { u32::wrapping_add } else { u32::wrapping_sub };
        let (mut folders, own) = (self.folder_roots.remove(root).unwrap_or_default(), AccountUsers::of_folder(spec));
        folders.names = if is_added { folders.names.update(name.clone()) } else { folders.names.without(name) };
        folders.count = folders.count.with(change, own);
        if own.spanning > 0 {
            count(&mut folders.spanning_limits, spec.limits(), change);
        }
        if own.limited > 0 {
            count(&mut self.limited_folder_roots, root.clone(), change);
        }
        if !folders.names.is_empty() {
            self.folder_roots.insert(root.clone(), folders);
        }
    }
}

fn note(roots: &mut OrdMap<Root, AccountId>, user: &User, present: bool) {
    match (roots.contains_key(&user.home), present) {
        (true, false) => _ = roots.remove(&user.home),
        (false, true) => _ = roots.insert(user.home.clone(), user.account),
        _ => {}
    }
}
