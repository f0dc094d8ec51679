//! The moments after which the records of files are in doubt: a copy of a storage, a restore and a recovery
//! (protocol rule 8.13).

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
    /// Returns the last copy of a storage that a node has reported. The first report counts as one.
    pub fn last_copy(&self, storage: &StorageName) -> Option<&StorageBreak> {
        self.storage_breaks.get(&Some(storage.clone())).map(AsRef::as_ref)
    }

    /// Returns the last restore or recovery.
    pub fn last_loss(&self) -> Option<&StorageBreak> {
        self.storage_breaks.get(&None).map(AsRef::as_ref)
    }

    /// Returns whether a restore or a recovery may have lost events that came after the event `number`.
    pub fn has_loss_after(&self, number: u64) -> bool {
        self.lost_periods().any(|period| period.next_event > number)
    }
}
