//! Notices that a storage is a copy, and says which files the earlier records may still mean (protocol rule 8.13).

use std::sync::atomic::Ordering;

use flotilla_model::{Command, Root, State, WallTime};
use flotilla_vfs::FileStat;

use super::{StorageState, Storages};

/// Returns the earlier of a file's two times of change, in ms. A copy retains only the time of the last write, and a
/// client can set that one.
pub(crate) fn written_ms(file: &FileStat) -> i64 {
    let (seconds, nanoseconds) = file.mtime.min(file.ctime);
    seconds.saturating_mul(1_000).saturating_add(i64::from(nanoseconds / 1_000_000))
}

pub(crate) fn is_older(file: &FileStat, time: WallTime) -> bool {
    written_ms(file) <= time.0.cast_signed()
}

/// Returns whether `file` may be a copy of one that the event `number` has recorded with another inode.
pub(crate) fn may_be_copy(state: &State, root: &Root, number: u64, file: &FileStat) -> bool {
    state.last_copy(&root.storage).is_some_and(|last| number < last.next_event && is_older(file, last.wall))
}

impl Storages {
    /// Tells the log which copy of the storage this node has opened. Fails until the log knows of a new copy.
    ///
    /// A node tells it only once, so that nodes which see other inode numbers do not fill the log.
    pub(super) async fn log_copy(&self, state: &StorageState) -> Result<(), String> {
        let cluster = self.cluster.state();
        if state.is_copy_logged.load(Ordering::Relaxed) {
            return Ok(());
        }

        let known = cluster.last_copy(&state.name).map(|last| last.copy_id);
        match self.submit_copy(state, known).await {
            Ok(()) => state.is_copy_logged.store(true, Ordering::Relaxed),
            // A storage that is in use must not fail for an upgrade.
            Err(_) if state.was_usable.load(Ordering::Relaxed) => {}
            Err(why) => return Err(why),
        }
        Ok(())
    }

    async fn submit_copy(&self, state: &StorageState, known: Option<u64>) -> Result<(), String> {
        let found = state.storage.copy_id().await.map_err(|error| format!("its folder cannot be read: {error}"))?;
        let Some(copy_id) = found else { return Ok(()) };
        if known == Some(copy_id) {
            return Ok(());
        }

        self.submit(Command::StorageOpened { name: state.name.clone(), copy_id }).await?;
        if known.is_some() {
            tracing::warn!(sender = "storage", storage = %state.name, "storage is a copy: its files have new inodes");
        }
        Ok(())
    }
}
