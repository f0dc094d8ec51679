//! Looks up a user's path outside any session. It creates nothing, and follows no symlink.

use std::sync::Arc;

use flotilla_model::{Mount, User};
use flotilla_vfs::{FileKind, NoGuard, Root, VfsError, VfsResult};

use crate::core::Core;
use crate::files::path::VPath;
use crate::session::mount::{open_folder_root, open_home_root};

impl Core {
    /// Returns what is stored at a user's path, if anything. A path through a symlink counts as that symlink.
    ///
    /// The caller must check the user's permissions, and bound the wait.
    pub async fn kind_at(&self, user: &User, path: &VPath) -> VfsResult<Option<FileKind>> {
        let absolute = path.absolute();
        let (root, within) = match user.rules.mount_of(&absolute) {
            Some((_, [])) => return Ok(Some(FileKind::Directory)),
            Some((mount, within)) => (self.open_used_mount(user, mount).await?, within),
            None => (self.open_used_home(user).await?, path.as_bytes()),
        };
        let Some(root) = root else { return Ok(None) };

        let guard = NoGuard::shared();
        let mut kind = FileKind::Directory;
        for end in 1..=within.len() {
            if within.get(end).is_some_and(|byte| *byte != b'/') {
                continue;
            }
            kind = match root.stat(&within[..end], false, &guard).await {
                Err(VfsError::NotFound) => return Ok(None),
                found => found?.kind,
            };
            if kind == FileKind::Symlink {
                break;
            }
        }
        Ok(Some(kind))
    }

    /// Opens the home if it holds anything. Opening a missing one would create it.
    async fn open_used_home(&self, user: &User) -> VfsResult<Option<Arc<dyn Root>>> {
        let storage = self.services.storages.of(&user.home, Some(&user.username)).await?;
        if !storage.storage.is_root_used(user.home.path()).await? {
            return Ok(None);
        }

        let (_, root) = open_home_root(&self.services, user, user.account).await.map_err(VfsError::StorageRefused)?;
        Ok(Some(root))
    }

    /// Like [`Self::open_used_home`], for a mount.
    async fn open_used_mount(&self, user: &User, mount: &Mount) -> VfsResult<Option<Arc<dyn Root>>> {
        let target = self.services.cluster.state().resolve_mount(&user.username, user.role.as_ref(), mount);
        let target = target.map_err(|refusal| VfsError::StorageRefused(refusal.to_string()))?;
        let place = target.root.join(&target.subpath).map_err(|error| VfsError::Invalid(error.reason))?;
        let storage = self.services.storages.of_folder(&target).await?;
        if !storage.storage.is_root_used(place.path()).await? {
            return Ok(None);
        }

        let (_, root) = open_folder_root(&self.services, user, &target).await?;
        Ok(Some(root))
    }
}
