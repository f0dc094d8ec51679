//! The folders that one retention rule covers (protocol rule 20.4). Paths are relative to the rule's mount.

use std::sync::Arc;

use flotilla_model::{Retention, Root, State, User, WallTime};
use flotilla_vfs::{GuardRef, VfsError, VfsResult};

use crate::jobs::no_links::NoLinkGuard;
use crate::rules::patterns::path_below;
use crate::rules::shared_retention::SharedRules;
use crate::session::mount::{open_folder_root, open_home_root, pending_files_at};
use crate::session::services::Services;
use crate::{FileStat, VPath};

pub(super) const SEPARATE: &str = "it is another home, or a virtual folder";
pub(super) const EXEMPT: &str = "an exemption of another user or mount keeps it";

pub(super) struct Tree<'a> {
    pub user: &'a User,
    pub rule: &'a Retention,
    pub root: Arc<dyn flotilla_vfs::Root>,
    /// The folder that the rule names.
    pub top: VPath,
    mount_point: VPath,
    account_root: Root,
    /// The mount's path within `account_root`.
    subpath: VPath,
    case_folding: bool,
    /// The exemptions of all users who reach the mount's files.
    exemptions: SharedRules,
    /// What was last changed before this time has expired. Seconds since 1970.
    cutoff: i64,
}

fn relative(path: &str) -> VPath {
    VPath::from_storage(path.trim_start_matches('/').into())
}

impl<'a> Tree<'a> {
    /// Opens the rule's mount. Returns `None` if it is empty or missing, and then creates nothing.
    pub async fn open(
        services: &Services,
        user: &'a User,
        rule: &'a Retention,
        now: WallTime,
    ) -> VfsResult<Option<Self>> {
        let (mount, within) = user.rules.mount_of(rule.path.as_bytes()).unzip();
        let target =
            mount.map(|mount| services.cluster.state().resolve_mount(&user.username, user.role.as_ref(), mount));
        let target = target.transpose().map_err(|refusal| VfsError::StorageRefused(refusal.to_string()))?;
        let (storage, account_root, subpath) = match &target {
            Some(target) => (services.storages.of_folder(target).await?, &target.root, target.subpath.as_str()),
            None => (services.storages.of(&user.home, Some(&user.username)).await?, &user.home, ""),
        };
        let location = account_root.join(subpath).map_err(|error| VfsError::Invalid(error.reason))?;
        if !storage.storage.is_root_used(location.path()).await? {
            return Ok(None);
        }
        let (_, root) = match &target {
            Some(target) => open_folder_root(services, user, target).await?,
            None => open_home_root(services, user, user.account).await.map_err(VfsError::StorageRefused)?,
        };
        let account = target.as_ref().map_or(user.account, |target| target.account);
        let case_folding = storage.storage.capability().case_folding;
        Ok(Some(Tree {
            user,
            rule,
            root,
            top: within.map_or_else(|| relative(&rule.path), |within| VPath::from_storage(within.into())),
            mount_point: relative(mount.map_or("", |mount| &mount.virtual_path)),
            account_root: account_root.clone(),
            subpath: relative(subpath),
            case_folding,
            exemptions: SharedRules::exemptions(&services.cluster.state(), account, case_folding, user),
            cutoff: (now.0 / 1_000).cast_signed() - i64::from(rule.hours) * 3_600,
        }))
    }

    pub fn client_path(&self, path: &VPath) -> VPath {
        self.mount_point.join(path.as_bytes())
    }

    /// Returns whether the last change is known and too long ago. It ignores `mtime`, which clients set.
    /// The storage sets `ctime`, so a file's age is wrong if the storage's clock is.
    pub fn is_old(&self, stat: &FileStat) -> bool {
        (1..self.cutoff).contains(&stat.ctime.0)
    }

    /// Returns whether an automation's job waits for the file, which then stays.
    pub fn has_job(&self, state: &State, path: &VPath) -> bool {
        !pending_files_at(state, &self.account_root, &self.subpath.join(path.as_bytes())).is_empty()
    }

    /// Returns whether the removal of a folder would end a link for guests.
    pub fn has_link(&self, state: &State, folder: &VPath) -> bool {
        let path = [self.account_root.path().as_bytes(), self.subpath.as_bytes(), folder.as_bytes()].join(&b'/');
        let links = state.links_to_folder(&self.account_root.storage, &path);
        links.iter().any(|link| state.link_obstacle(link, crate::rules::wall_time()).is_none())
    }

    fn is_same(&self, one: &[u8], other: &[u8]) -> bool {
        path_below(one, other, self.case_folding).is_some_and(<[u8]>::is_empty)
    }

    /// Returns whether a deeper rule or a mount point takes a path out of this rule.
    pub fn is_overridden(&self, path: &VPath) -> bool {
        let (rules, path) = (&self.user.rules, self.client_path(path));
        let mut named =
            rules.retention.iter().map(|rule| &rule.path).chain(rules.mounts.iter().map(|it| &it.virtual_path));
        named.any(|named| self.is_same(named.as_bytes(), path.as_bytes()))
    }

    fn in_storage(&self, path: &VPath) -> VPath {
        relative(self.account_root.path()).join(self.subpath.as_bytes()).join(path.as_bytes())
    }

    /// Returns whether the rule's own folder lies in an exemption of another user or mount.
    pub fn is_exempt(&self) -> bool {
        self.exemptions.keeps(&self.in_storage(&self.top))
    }

    /// Returns whether an exemption of any user names a path.
    pub fn is_exemption(&self, path: &VPath) -> bool {
        self.exemptions.names(&self.in_storage(path))
    }

    /// Returns whether the user's settings name a folder. Such a folder stays when it is empty.
    pub fn is_named(&self, folder: &VPath) -> bool {
        let (rules, folder) = (&self.user.rules, self.client_path(folder));
        let patterns = rules.file_patterns.iter().map(|entry| &entry.path);
        let mut named = self.user.permissions.keys().chain(patterns).chain([&rules.start_directory]);
        named.any(|named| self.is_same(named.as_bytes(), folder.as_bytes()))
    }

    /// Returns whether a folder lies in a home or a virtual folder that has another quota account.
    pub fn is_in_other_account(&self, state: &State, folder: &VPath) -> bool {
        let ancestors = std::iter::successors(Some(self.subpath.join(folder.as_bytes())), |path| Some(path.parent()));
        let located = |path: VPath| self.account_root.join(str::from_utf8(path.as_bytes()).ok()?).ok();
        let mut roots = ancestors.take_while(|path| !path.is_root()).filter_map(located);
        roots.any(|root| state.is_separate_root(&self.account_root, &root, self.case_folding))
    }

    /// Returns whether a folder is the top of a virtual folder in the same account. A placeholder matches any name.
    pub fn is_virtual_folder(&self, state: &State, folder: &VPath) -> bool {
        let path = self.subpath.join(folder.as_bytes());
        let names = || path.as_bytes().split(|byte| *byte == b'/');
        state.folders_in(&self.account_root).any(|folder| {
            let parts = || folder.spec.subpath.split('/');
            parts().count() == names().count()
                && parts().zip(names()).all(|(part, name)| part.contains('%') || self.is_same(part.as_bytes(), name))
        })
    }

    /// Returns a guard for operations in `folder`. It refuses them if a symlink leads there.
    pub fn guard(&self, inner: &GuardRef, folder: &VPath) -> GuardRef {
        NoLinkGuard::guard(inner, &[folder], self.case_folding, "retention follows no symlink")
    }
}
