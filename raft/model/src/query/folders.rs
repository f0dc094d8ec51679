//! Queries on virtual folders: their places, their accounts and the limits that hold in them (protocol section 17).

use std::sync::Arc;

use crate::merge::{fill, has_placeholder};
use crate::{
    Account, AccountId, Epoch, Folder, FolderSpec, Limits, Mount, MountTarget, Name, NodeId, RecordKind, Refusal, Root,
    SealedSecret, SessionId, State, User, Username, Visit,
};

impl State {
    /// Returns the folders whose files count in the account of `root`.
    pub fn folders_in<'a>(&'a self, root: &Root) -> impl Iterator<Item = &'a Arc<Folder>> + use<'a> {
        let names = self.indices.folder_roots.get(root).into_iter().flat_map(|folders| &folders.names);
        names.filter_map(|name| self.folders.get(name))
    }

    pub fn folder_account(&self, folder: &FolderSpec) -> Option<&Arc<Account>> {
        self.account_by_root(folder.root.as_ref()?)
    }

    /// Returns the account of the user's home, and then that of each mount. An account may occur several times.
    pub fn accounts_of<'a>(&'a self, user: &'a User) -> impl Iterator<Item = AccountId> + 'a {
        let folders = user.rules.mounts.iter().filter_map(|mount| self.folders.get(&mount.folder));
        std::iter::once(user.account).chain(folders.filter_map(|folder| Some(self.folder_account(&folder.spec)?.id)))
    }

    /// Returns the limits for writes through a folder: the lowest among its own, and those of the homes and folders
    /// that span its whole root (protocol rule 17.2).
    pub fn folder_limits(&self, folder: &FolderSpec) -> Limits {
        let Some(account) = self.folder_account(folder) else { return folder.limits() };
        let of_homes = self.indices.users_by_account.get(&account.id).map(|home| home.lowest_limits());
        let folders = self.indices.folder_roots.get(&account.root);
        let of_folders = folders.into_iter().flat_map(|folders| folders.spanning_limits.keys().copied());
        of_folders.chain(of_homes).fold(folder.limits(), Limits::min_each)
    }

    /// Returns the lowest limits among the user's home and mounts in the account. Without either, they are those of an
    /// automation's destination there, or `None`.
    pub fn limits_in(&self, user: &User, account: AccountId) -> Option<Limits> {
        let of_home = (user.account == account).then(|| user.limits());
        let of_job = || self.destination_limits(user, account);
        if user.rules.mounts.is_empty() {
            return of_home.or_else(of_job);
        }
        let of_mounts = self.mounted_in(user, account).map(|folder| self.folder_limits(&folder.spec));
        of_mounts.chain(of_home).reduce(Limits::min_each).or_else(of_job)
    }

    /// Returns the folders of the account that the user has mounted.
    pub fn mounted_in<'a>(&'a self, user: &'a User, account: AccountId) -> impl Iterator<Item = &'a Arc<Folder>> {
        let folders = self.account(account).and_then(|row| self.indices.folder_roots.get(&row.root));
        let is_there = move |mount: &&Mount| folders.is_some_and(|folders| folders.names.contains(&mount.folder));
        user.rules.mounts.iter().filter(is_there).filter_map(|mount| self.folders.get(&mount.folder))
    }

    /// Returns the limits of each of the account's users and folders.
    pub(crate) fn limits_of_account<'a>(&'a self, row: &'a Account) -> impl Iterator<Item = Limits> + 'a {
        let of_folders = self.folders_in(&row.root).map(|folder| self.folder_limits(&folder.spec));
        self.users_of_account(row.id).map(|user| user.limits()).chain(of_folders)
    }

    /// Returns whether a user or a folder lives in the account.
    pub fn is_account_used(&self, row: &Account) -> bool {
        self.indices.users_by_account.contains_key(&row.id) || self.indices.folder_roots.contains_key(&row.root)
    }

    /// Returns the place that a mount shows to the user with this name and role.
    pub fn resolve_mount(
        &self,
        username: &Username,
        role: Option<&Name>,
        mount: &Mount,
    ) -> Result<MountTarget, Refusal> {
        let invalid = |why: &str| Refusal::Invalid(format!("virtual_folders: folder {} {why}", mount.folder));
        let folder = &self.folders.get(&mount.folder).ok_or_else(|| invalid("does not exist"))?.spec;
        let account = self.folder_account(folder).ok_or_else(|| invalid("is on no storage: save it with a path"))?;
        // An empty role would show the folders of all roles.
        if role.is_none() && folder.subpath.contains("%role%") {
            return Err(invalid("has %role% in its path, and the user has no role"));
        }
        let place = account.root.join(&fill(&folder.subpath, username, role)).and_then(|at| at.join(&mount.subpath));
        let place = place.map_err(|error| invalid(&format!("cannot have this subpath: {}", error.reason)))?;
        Ok(MountTarget {
            subpath: subpath(&account.root, &place),
            root: account.root.clone(),
            account: account.id,
            secret: self.secret_of_folder(&mount.folder).cloned(),
        })
    }

    /// Returns the secrets of the folders that can open the store of `root`. With `by`, only that user's mounts and
    /// the destinations of its automations count.
    pub fn folder_secrets<'a>(
        &'a self,
        root: &Root,
        by: Option<&Username>,
    ) -> impl Iterator<Item = &'a Arc<SealedSecret>> + use<'a> {
        let reached_by = |user: &'a Arc<User>| {
            Vec::from_iter(user.rules.mounts.iter().map(|mount| &mount.folder).chain(self.destination_folders(user)))
        };
        let reached = by.map(|name| self.user(name).map(reached_by).unwrap_or_default());
        let counts = move |name: &Name| reached.as_ref().is_none_or(|reached| reached.contains(&name));
        let folders = self.folders_in(root).filter(move |folder| counts(&folder.name));
        folders.filter_map(|folder| self.secret_of_folder(&folder.name))
    }

    pub fn secret_of_folder(&self, name: &Name) -> Option<&Arc<SealedSecret>> {
        self.secrets.get(&SealedSecret::name_for_record(RecordKind::Folder, name))
    }

    /// Splits the path of the folder `name` into its root and its subpath (protocol rule 17.1).
    ///
    /// The root is the nearest home around the path that is written or has a quota. Without one it is the nearest root
    /// of another folder, or else the path up to its first placeholder. A mounted folder keeps its split.
    pub fn place_folder(&self, name: &Name, path: &Root) -> (Root, String) {
        let is_mounted = self.referrers(RecordKind::Folder, name).next().is_some();
        let stored = self.folders.get(name).filter(|row| is_mounted && row.spec.location().as_ref() == Some(path));
        let is_fixed = |root: &Root| !has_placeholder(root.path());
        let around = || std::iter::once(path.clone()).chain(path.ancestors()).filter(is_fixed);
        let is_home = |root: &Root| {
            let users = self.indices.users_in(root);
            users.writing > 0 || users.limited > 0
        };
        let root = stored
            .and_then(|row| row.spec.root.clone())
            .or_else(|| around().find(is_home))
            .or_else(|| around().find(|root| self.folders_in(root).any(|other| other.name != *name)))
            .or_else(|| around().next())
            .expect("the top of a storage has no placeholder");
        let subpath = subpath(&root, path);
        (root, subpath)
    }

    /// Returns all visits, including those of ended epochs that await deletion.
    pub fn visits(&self) -> impl Iterator<Item = &Arc<Visit>> {
        self.visits.rows()
    }

    pub(crate) fn visits_of_session(&self, session: SessionId) -> impl Iterator<Item = &Arc<Visit>> {
        self.visits.range((session, 0)..=(session, u64::MAX))
    }

    pub(crate) fn visits_of_epoch(&self, node: NodeId, epoch: Epoch) -> impl Iterator<Item = &Arc<Visit>> {
        let key = |number| (SessionId { node, epoch, number }, number);
        self.visits.range(key(0)..=key(u64::MAX))
    }
}

/// Returns the relative path from `root` to `place`, which equals it or lies inside it.
fn subpath(root: &Root, place: &Root) -> String {
    place.path()[root.path().len()..].trim_start_matches('/').to_owned()
}
