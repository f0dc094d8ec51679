//! Makes the folders that a user's permissions name, outside any session.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_cluster::{Cluster, Lease};
use flotilla_model::rights::{Permissions, is_pattern};
use flotilla_model::{Mount, User};
use flotilla_vfs::{Durability, FileKind, Guard, GuardRef, Root, Stopped, VfsError, VfsResult};
use tokio::time::{Instant, timeout_at};

use crate::core::Core;
use crate::files::path::VPath;
use crate::session::mount::{NEW_FOLDER_MODE, open_folder_root, open_home_root};

/// The number of failed folders after which no more are tried.
const MAX_PROBLEMS: usize = 5;

/// The outcome of [`Core::make_folders`]. All folders exist if there is no problem and no mount was skipped.
#[derive(Debug, Default)]
pub struct FolderReport {
    /// The folders that were missing, as the user sees them.
    pub made: Vec<String>,
    /// The mount points below which no folder was looked for.
    pub skipped: BTreeSet<String>,
    pub problems: Vec<String>,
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

    async fn make_each(&self, user: &Arc<User>, in_mounts: bool, report: &mut FolderReport) -> Result<(), String> {
        let cluster = Arc::clone(&self.services.cluster);
        let lease = cluster.lease().filter(|lease| lease.check().is_ok()).ok_or("this node has no lease")?;
        let guard: GuardRef = Arc::new(HomeGuard { cluster, lease, user: Arc::clone(user) });
        guard.check().map_err(|_| "the user's home is being changed")?;
        let (_storage, root) = open_home_root(&self.services, user, user.account).await?;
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
