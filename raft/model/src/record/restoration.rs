//! What a restored cluster must know of its restore (protocol rule 12.10), and the time of the last backup.

use serde::{Deserialize, Serialize};

use crate::{Epoch, LogIndex, Refusal, Root, State, StorageName, WallTime};

/// The number of homes that are searched for a file, as evidence that a storage is mounted.
const MAX_SEARCHED_HOMES: usize = 100;

/// The restore that has begun this cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Restoration {
    /// The index of this cluster's first entry. Lower epochs belong to the saved cluster.
    pub first_index: LogIndex,
    /// Whether the operator has yet to allow removals.
    pub stops_removals: bool,
    /// The storages that must show a file before a node adopts them.
    pub filled_storages: Vec<StorageName>,
}

/// The time at which a node has last sent a whole backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastBackup {
    pub wall: WallTime,
}

/// Tells people why nothing is removed, and the way out.
pub const REMOVALS_STOPPED: &str = "a restore has stopped retention, moves and the clean-up of uploads, until an \
                                    operator runs `flotilla cluster allow-removals`";

impl State {
    /// Returns whether this cluster was restored, and may remove nothing by itself yet. Its rules may be outdated, and
    /// the saved cluster may still work on the same stores.
    pub fn removals_are_stopped(&self) -> bool {
        self.restoration.first().is_some_and(|row| row.stops_removals)
    }

    pub(crate) fn check_removals_allowed(&self) -> Result<(), Refusal> {
        if self.removals_are_stopped() { Err(Refusal::Invalid(REMOVALS_STOPPED.into())) } else { Ok(()) }
    }

    /// Returns whether the uploads of `epoch` must stay, because they are the saved cluster's.
    pub fn spares_epoch(&self, epoch: Epoch) -> bool {
        epoch < self.first_removable_epoch()
    }

    /// Returns the lowest epoch whose uploads a node may remove, once that epoch has ended.
    pub fn first_removable_epoch(&self) -> Epoch {
        Epoch(self.restoration.first().filter(|row| row.stops_removals).map_or(0, |row| row.first_index))
    }

    /// Returns whether an empty storage of this name is probably not mounted, because the backup counts files in it.
    pub fn expects_files_in(&self, storage: &StorageName) -> bool {
        self.restoration.first().is_some_and(|row| row.filled_storages.contains(storage))
    }

    /// Returns the homes in a storage that have the most counted files.
    pub fn filled_homes(&self, storage: &StorageName) -> Vec<&Root> {
        let mut filled =
            Vec::from_iter(self.accounts().filter(|row| row.root.storage == *storage && row.used.files > 0));
        filled.sort_by_key(|row| std::cmp::Reverse(row.used.files));
        filled.into_iter().take(MAX_SEARCHED_HOMES).map(|row| &row.root).collect()
    }

    pub fn last_backup(&self) -> Option<WallTime> {
        self.last_backup.first().map(|row| row.wall)
    }
}
