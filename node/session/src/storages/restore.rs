//! Restores, at an operator's command, the lost marker file that identifies a storage as this cluster's (protocol rule
//! 8.1).

use flotilla_model::{State, StorageName};
use flotilla_vfs::{Marker, Storage, VfsError, sample};

use super::{Storages, fresh_id};

/// The maximum number of home folders to search for files, as evidence that the right storage is mounted.
const MAX_HOMES: usize = 100;

impl Storages {
    /// Writes the marker file that identifies the storage, if it is missing.
    ///
    /// Without `force`, some home folder in the storage must be non-empty, which rules out an unmounted share. On an
    /// object store, the node must also be able to read a file in that home.
    pub(crate) async fn restore_marker(&self, name: &StorageName, force: bool) -> Result<(), String> {
        // A restored cluster has not adopted a storage that it has found empty.
        let place = self.by_name.get(name);
        let before = self.cluster.state();
        if let Some(place) = place
            && before.expects_files_in(name)
            && before.storage(name).is_none()
        {
            if !force {
                return self.usable(name).await.map(drop).map_err(|error| error.to_string());
            }
            self.adopt(&place.load_full(), fresh_id()).await?;
        }

        let state = self.cluster.state();
        let Some(((place, row), settings)) = place.zip(state.storage(name)).zip(state.settings()) else {
            return Err(format!("this node has no storage {name}"));
        };
        let storage = &place.load_full().storage;
        let restored = async {
            if storage.read_marker().await?.is_some() {
                return Ok(());
            }
            let mut is_proven = force;
            for account in state.accounts().filter(|account| account.root.storage == *name).take(MAX_HOMES) {
                let path = account.root.path();
                if !is_proven && storage.is_root_used(path).await? {
                    is_proven = storage.is_mounted()
                        || sample::check_passphrase(&*storage.open_root(path, account.id.0).await?).await?;
                }
            }
            if !is_proven {
                return Err(VfsError::StorageRefused(
                    "no home in it has a readable file. If it is mounted and the right one, use --force".into(),
                ));
            }
            tracing::warn!(sender = "storage", storage = %name, "a lost marker is written again");
            storage
                .write_marker(&Marker { storage_id: row.storage_id.clone(), cluster_id: settings.cluster_id.clone() })
                .await
        };
        restored.await.and(self.usable(name).await.map(drop)).map_err(|error| error.to_string())
    }
}

/// Returns whether the storage has anything in one of the homes in which the state counts files.
pub(super) async fn has_counted_file(state: &State, name: &StorageName, storage: &dyn Storage) -> Result<bool, String> {
    for home in state.filled_homes(name) {
        let is_used = storage.is_root_used(home.path()).await;
        if is_used.map_err(|error| format!("its homes cannot be read: {error}"))? {
            return Ok(true);
        }
    }
    Ok(false)
}
