//! Opens a user's home or mount for reading, without a session.

use flotilla_model::{EventMount, Mount, User};
use flotilla_vfs::{GuardRef, NoGuard, Root, VfsError, VfsResult};

use crate::VPath;
use crate::jobs::no_links::NoLinkGuard;
use crate::session::mount::{ReadOnly, open_folder_root, open_home_root};
use crate::session::services::Services;

pub(super) struct UserFolder {
    pub root: ReadOnly<dyn Root>,
    pub location: flotilla_model::Root,
    folds_case: bool,
    /// The virtual folder, or `None` for the home.
    pub mount: Option<EventMount>,
}

impl UserFolder {
    /// Returns `None` if the folder is empty or missing, and then creates nothing.
    pub async fn open(services: &Services, user: &User, mount: Option<&Mount>) -> VfsResult<Option<UserFolder>> {
        let Some(mount) = mount else {
            let storage = services.storages.of(&user.home, Some(&user.username)).await?;
            if !storage.storage.is_root_used(user.home.path()).await? {
                return Ok(None);
            }

            let (_, root) = open_home_root(services, user, user.account).await.map_err(VfsError::StorageRefused)?;
            let folds_case = storage.storage.capability().case_folding;
            return Ok(Some(UserFolder {
                root: ReadOnly::new(root),
                location: user.home.clone(),
                folds_case,
                mount: None,
            }));
        };

        let target = services.cluster.state().resolve_mount(&user.username, user.role.as_ref(), mount);
        let target = target.map_err(|refusal| VfsError::StorageRefused(refusal.to_string()))?;
        let location = target.root.join(&target.subpath).map_err(|error| VfsError::Invalid(error.reason))?;
        if !services.storages.of_folder(&target).await?.storage.is_root_used(location.path()).await? {
            return Ok(None);
        }

        let (storage, root) = open_folder_root(services, user, &target).await?;
        let folds_case = storage.storage.capability().case_folding;
        let virtual_path = mount.virtual_path.clone();
        let mount = EventMount { folder: mount.folder.clone(), virtual_path, root: location.clone() };
        Ok(Some(UserFolder { root: ReadOnly::new(root), location, folds_case, mount: Some(mount) }))
    }

    /// Returns a guard for operations in `folder`. It refuses them if a symlink leads there.
    pub fn guard(&self, folder: &VPath) -> GuardRef {
        NoLinkGuard::guard(&NoGuard::shared(), &[folder], self.folds_case, "an automation follows no symlink")
    }

    /// Converts a path within the folder to the absolute path that the user sees.
    pub fn client_path(&self, path: &VPath) -> Vec<u8> {
        let mount_point = self.mount.as_ref().map_or("", |mount| &mount.virtual_path);
        [mount_point.as_bytes(), &path.absolute()].concat()
    }
}
