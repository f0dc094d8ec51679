//! Opens a virtual folder at its first use in a session. A login touches none of them.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{EventMount, MountTarget, User};
use flotilla_vfs::{Root, VfsError, VfsResult};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::{MountState, owner_of};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Session;
use crate::session::services::Services;
use crate::storages::StorageState;

/// The time after which a folder's storage counts as hung. The next request tries again.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// The virtual folders that a session has used.
#[derive(Default)]
pub(crate) struct Folders(Mutex<Vec<Arc<LazyMount>>>);

struct LazyMount {
    mount: EventMount,
    read_only: bool,
    state: OnceCell<Arc<MountState>>,
}

impl Folders {
    pub(super) fn opened(&self) -> Vec<Arc<MountState>> {
        self.0.lock().iter().filter_map(|lazy| lazy.state.get().cloned()).collect()
    }

    fn entry(&self, mount: EventMount, read_only: bool) -> Arc<LazyMount> {
        let mut all = self.0.lock();
        let known = all.iter().find(|lazy| lazy.mount == mount && lazy.read_only == read_only).cloned();
        known.unwrap_or_else(|| {
            let lazy = Arc::new(LazyMount { mount, read_only, state: OnceCell::new() });
            all.push(Arc::clone(&lazy));
            lazy
        })
    }
}

impl Session {
    /// Returns one of the user's mounts, and opens it if needed.
    pub(super) async fn folder(
        &self,
        user: &User,
        mount: &flotilla_model::Mount,
    ) -> Result<Arc<MountState>, FileError> {
        let target = self.state().resolve_mount(&user.username, user.role.as_ref(), mount);
        let target = target.map_err(|refusal| self.unusable(mount, &refusal.to_string()))?;
        let root = target.root.join(&target.subpath).map_err(|error| self.unusable(mount, error.reason))?;
        let mounted = EventMount { folder: mount.folder.clone(), virtual_path: mount.virtual_path.clone(), root };
        let lazy = self.folders.entry(mounted, mount.read_only);
        if let Some(state) = lazy.state.get() {
            return Ok(Arc::clone(state));
        }
        // No job permit is held, so requests for a hung folder leave the permits to the other mounts.
        let _job = self.connection.job();
        self.check()?;
        tokio::select! {
            opened = lazy.state.get_or_try_init(|| self.open_folder(user, &target, &lazy)) => match opened {
                Ok(state) => Ok(Arc::clone(state)),
                Err(VfsError::StorageRefused(why)) => Err(self.unusable(mount, &why)),
                Err(error) => Err(self.unusable(mount, &error.to_string())),
            },
            () = tokio::time::sleep(OPEN_TIMEOUT) => Err(self.unusable(mount, "it does not answer")),
            _ = self.connection.gate().closed() => Err(self.session_over_error()),
        }
    }

    async fn open_folder(&self, user: &User, target: &MountTarget, lazy: &LazyMount) -> VfsResult<Arc<MountState>> {
        let owner = self.connection.login.as_owner(user);
        let ((storage, root), mount) = (open_folder_root(&self.services, &owner, target).await?, &lazy.mount);
        Ok(Arc::new(MountState {
            at: VPath::from_storage(mount.virtual_path.trim_start_matches('/').into()),
            read_only: lazy.read_only,
            folder: Some(mount.clone()),
            ..MountState::new(mount.root.clone(), target.account, None, storage, root)
        }))
    }

    /// Logs why a folder cannot be opened, and returns the client's error. That is never "not found", because a
    /// synchronizing client would delete its copies.
    fn unusable(&self, mount: &flotilla_model::Mount, why: &str) -> FileError {
        tracing::warn!(sender = "folder", username = %self.username, folder = %mount.folder, why, "folder cannot be opened");
        VfsError::StorageRefused(why.to_owned()).into()
    }
}

/// Opens the files that a mount shows to `user`, and creates their folder if it is missing.
pub(crate) async fn open_folder_root(
    services: &Services,
    user: &User,
    target: &MountTarget,
) -> VfsResult<(Arc<StorageState>, Arc<dyn Root>)> {
    let (top, account, owner) = (target.root.path(), target.account, owner_of(user));
    let storage = services.storages.of_folder(target).await?;
    // A missing home must belong to its user, even if a guest opens it first.
    let resident = services.cluster.state().users_of_account(account).next().map_or(owner, |user| owner_of(user));
    let mut root = storage.storage.open_root_as(top, account.0, resident).await?;
    storage.check_passphrase(account, &root).await?;
    if !target.subpath.is_empty() || resident != owner {
        let inner = target.root.join(&target.subpath).map_err(|error| VfsError::Invalid(error.reason))?;
        root = storage.storage.open_subpath(top, inner.path(), account.0, owner).await?;
    }
    Ok((storage, root))
}
