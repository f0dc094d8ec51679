//! Finds where a user's file is stored, so that the operator's hook can be given its local path or object key.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_cluster::Cluster;
use flotilla_model::FileEvent;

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

    /// Returns the base path and the object store address of the storage that holds the event's file. The path is empty
    /// for a store configured per user.
    ///
    /// Returns `None` if this node does not know the storage. That includes a per-user store that no longer holds the
    /// user's home.
    pub(super) fn of(&self, event: &FileEvent) -> Option<(PathBuf, Location)> {
        self.configured.get(event.home.storage.as_str()).cloned().or_else(|| {
            let state = self.cluster.state();
            state.user(&event.username).filter(|user| user.home.storage == event.home.storage)?;
            Some((PathBuf::new(), self.own.location(&event.home, state.filesystem(&event.username).map(Arc::as_ref))?))
        })
    }
}
