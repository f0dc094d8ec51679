//! Makes the folders that a user's permissions name, outside any session: on request, and before the first login.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{Cluster, Lease};
use flotilla_model::rights::{Permissions, is_pattern};
use flotilla_model::{Mount, User};
use flotilla_vfs::{Durability, FileKind, Guard, GuardRef, Root, Stopped, VfsError, VfsResult};
use tokio::time::{Instant, timeout, timeout_at};

use crate::core::Core;
use crate::files::path::VPath;
use crate::session::mount::{NEW_FOLDER_MODE, open_folder_root, open_home_root};

/// The number of failed folders after which no more are tried.
const MAX_PROBLEMS: usize = 5;
/// How long a first login waits for its folders, which may be many or lie in a mount that hangs.
const LOGIN_WAIT: Duration = Duration::from_secs(3);
/// The time after which the rest of a first login's folders is given up.
const FIRST_LOGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The outcome of [`Core::make_folders`]. All folders exist if there is no problem and no mount was skipped.
#[derive(Debug, Default)]
pub struct FolderReport {
    /// The folders that were missing, as the user sees them.
    pub made: Vec<String>,
    /// The mount points below which no folder was looked for.
    pub skipped: BTreeSet<String>,
    pub problems: Vec<String>,
    /// Why the home cannot be opened. It is among the problems too.
    pub home_failure: Option<String>,
}

impl Core {
    /// Makes the user's home and the missing folders that its permissions name. They get the owner and mode that the
    /// user's own MKDIR would give them. What exists stays as it is.
    ///
    /// Read-only mounts are skipped. Without `in_mounts`, all mounts are.
    ///
    /// No session makes these folders, so the history has no event for them, and no hook is called.
    pub async fn make_folders(&self, user: &Arc<User>, in_mounts: bool, deadline: Instant) -> FolderReport {
        let mut report = FolderReport::default();
        let outcome = timeout_at(deadline, self.make_each(user, in_mounts, &mut report)).await;
        report.problems.extend(outcome.unwrap_or_else(|_| Err("the storage did not answer in time".into())).err());
        report
    }

    /// Returns whether the user has never logged in, and its permissions name folders. Later logins make no folder, so
    /// they send no further request to a store, and a removed folder stays away.
    pub(crate) fn awaits_first_folders(&self, user: &User) -> bool {
        self.services.cluster.state().last_login(&user.username) == 0 && !named_folders(&user.permissions).is_empty()
    }

    /// Makes the folders for a user's first login. Fails only if the home cannot be opened.
    pub(crate) async fn make_first_folders(self: &Arc<Self>, user: Arc<User>) -> Result<(), String> {
        let core = Arc::clone(self);
        let making = tokio::spawn(async move {
            // A tenant chooses the paths of its users' permissions, and a mounted folder may hold the files of others.
            let in_mounts = user.role.is_none();
            let report = core.make_folders(&user, in_mounts, Instant::now() + FIRST_LOGIN_TIMEOUT).await;

            if !report.problems.is_empty() {
                let why = report.problems.join("; ");
                tracing::warn!(sender = "folder", username = %user.username, why, "not all folders were made");
            }
            report.home_failure
        });

        match timeout(LOGIN_WAIT, making).await {
            Ok(Ok(Some(why))) => Err(why),
            _ => Ok(()),
        }
    }

    async fn make_each(&self, user: &Arc<User>, in_mounts: bool, report: &mut FolderReport) -> Result<(), String> {
        let cluster = Arc::clone(&self.services.cluster);
        let lease = cluster.lease().filter(|lease| lease.check().is_ok()).ok_or("this node has no lease")?;
        let guard: GuardRef = Arc::new(HomeGuard { cluster, lease, user: Arc::clone(user) });
        guard.check().map_err(|_| "the user's home is being changed")?;

        let opened = open_home_root(&self.services, user, user.account).await;
        let (_storage, root) = opened.inspect_err(|why| report.home_failure = Some(why.clone()))?;
        for folder in named_folders(&user.permissions) {
            let path = folder.absolute();
            let made = match user.rules.mount_of(&path) {
                None => make_if_missing(&*root, folder.as_bytes(), &guard).await,
                // A client always sees a mount point.
                Some((_, [])) => continue,
                Some((mount, _)) if mount.read_only || !in_mounts => {
                    report.skipped.insert(mount.virtual_path.clone());
                    continue;
                }
                Some((mount, within)) => self.make_in_mount(user, mount, within, &guard).await,
            };
            match made {
                Ok(is_new) => report.made.extend(is_new.then(|| folder.to_log_string())),
                Err(error) => report.problems.push(format!("{}: {error}", folder.to_log_string())),
            }
            if report.problems.len() == MAX_PROBLEMS {
                return Err("no further folders were tried".into());
            }
        }
        Ok(())
    }

    async fn make_in_mount(&self, user: &User, mount: &Mount, path: &[u8], guard: &GuardRef) -> VfsResult<bool> {
        let target = self.services.cluster.state().resolve_mount(&user.username, user.role.as_ref(), mount);
        let target = target.map_err(|refusal| VfsError::StorageRefused(refusal.to_string()))?;
        let (_storage, root) = open_folder_root(&self.services, user, &target).await?;
        make_if_missing(&*root, path, guard).await
    }
}

/// Returns the folders of all entries with their ancestors, parents first. A path ends before its first pattern.
fn named_folders(permissions: &Permissions) -> BTreeSet<VPath> {
    let mut folders = BTreeSet::new();
    for path in permissions.keys() {
        let mut folder = VPath::root();
        for name in path.split('/').filter(|name| !name.is_empty()).take_while(|name| !is_pattern(name)) {
            folder = folder.join(name.as_bytes());
            folders.insert(folder.clone());
        }
    }
    folders
}

/// Makes one folder, and returns whether it was missing.
async fn make_if_missing(root: &dyn Root, path: &[u8], guard: &GuardRef) -> VfsResult<bool> {
    match root.make_dir(path, NEW_FOLDER_MODE, Durability::Close, guard).await {
        Err(VfsError::Exists) if root.stat(path, true, guard).await?.kind == FileKind::Directory => Ok(false),
        Err(VfsError::Exists) => Err(VfsError::NotDirectory),
        made => made.map(|()| true),
    }
}

/// A guard that stops when the lease ends, the user's home or mounts change, or a move locks the home.
struct HomeGuard {
    cluster: Arc<dyn Cluster>,
    lease: Arc<Lease>,
    user: Arc<User>,
}

impl Guard for HomeGuard {
    fn check(&self) -> Result<(), Stopped> {
        let (state, name) = (self.cluster.state(), &self.user.username);
        let is_same = |now: &Arc<User>| {
            now.incarnation == self.user.incarnation
                && now.home == self.user.home
                && now.rules.mounts == self.user.rules.mounts
        };
        let is_locked = state.move_of(name).is_some_and(|row| state.move_locks(row));
        if state.user(name).is_some_and(is_same) && !is_locked { self.check_lease() } else { Err(Stopped) }
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.lease.check().map_err(|_| Stopped)
    }
}
