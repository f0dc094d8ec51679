//! Finds where a user's file is stored, so that the operator's hook can be given its local path or object key.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_cluster::Cluster;
use flotilla_model::{FileEvent, FolderSpec};

use crate::config::StorageSection;
use crate::stores::{Location, UserStores};

pub struct FileLocator {
    configured: BTreeMap<String, (PathBuf, Location)>,
    own: Arc<UserStores>,
    cluster: Arc<dyn Cluster>,
}

impl std::fmt::Debug for FileLocator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Places")
    }
}

impl FileLocator {
    pub fn new(sections: &[StorageSection], own: Arc<UserStores>, cluster: Arc<dyn Cluster>) -> Self {
        let entry = |section: &StorageSection| (section.name.clone(), (section.path.clone(), Location::of(section)));
        FileLocator { configured: sections.iter().map(entry).collect(), own, cluster }
    }

    /// Returns the base path and the object store address of the storage that holds one of the event's paths. The base
    /// is empty for the own store of a user, group or folder.
    ///
    /// Returns `None` if this node does not know the storage, or if the home or folder has left that store.
    pub(super) fn of(&self, event: &FileEvent, path: &[u8]) -> Option<(PathBuf, Location)> {
        let (root, _) = event.locate(path);
        self.configured.get(root.storage.as_str()).cloned().or_else(|| {
            let state = self.cluster.state();
            let (current, secret) = match event.mount_of(path).map(|mount| &mount.folder) {
                Some(folder) => {
                    (state.record::<FolderSpec>(folder)?.spec.root.as_ref()?, state.secret_of_folder(folder))
                }
                None => state.user(&event.username).map(|user| (&user.home, state.home_secret(user)))?,
            };
            let location = self.own.location(root, secret.map(Arc::as_ref))?;
            (current.storage == root.storage).then(|| (PathBuf::new(), location))
        })
    }
}
