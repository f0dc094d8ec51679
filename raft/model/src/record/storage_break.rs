//! The moments after which a file may have another inode than its records say (protocol rule 8.13).

use serde::{Deserialize, Serialize};

use crate::{LogTime, State, StorageName, WallTime};

/// The last time that a storage was found to be a new copy, or that the cluster was restored or recovered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageBreak {
    /// `None` for a restore or a recovery, which concerns all storages.
    pub storage: Option<StorageName>,
    /// Tells this copy of the storage from all others.
    pub copy_id: u64,
    /// The number of the first event after the break.
    pub next_event: u64,
    pub wall: WallTime,
    pub time: LogTime,
}

impl State {
    /// Returns the id of the copy of a storage that a node has reported last.
    pub fn storage_copy_id(&self, storage: &StorageName) -> Option<u64> {
        self.storage_breaks.get(&Some(storage.clone())).map(|row| row.copy_id)
    }

    /// Returns the last restore or recovery.
    pub fn last_loss(&self) -> Option<&StorageBreak> {
        self.storage_breaks.get(&None).map(AsRef::as_ref)
    }

    /// Returns the last break of either kind that concerns a storage.
    pub fn last_break(&self, storage: &StorageName) -> Option<&StorageBreak> {
        let copy = self.storage_breaks.get(&Some(storage.clone())).map(AsRef::as_ref);
        copy.into_iter().chain(self.last_loss()).max_by_key(|row| (row.next_event, row.wall))
    }
}
