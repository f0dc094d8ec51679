//! Guards for renames and in-place changes, which can make a concurrent usage scan miscount (protocol rule 7.3).
//!
//! The quota engine tracks these operations while they run, and reports them afterwards.

use std::sync::Arc;

use flotilla_model::LogIndex;
use flotilla_quota::Event;

use super::account::AccountHandle;
use super::driver::Driver;

/// A guard held around the system call that renames a file or shrinks it in place.
pub struct MoveGuard {
    driver: Arc<Driver>,
    shrinks: bool,
}

/// A guard held for a write in place, from before its growth is computed until it is stored.
pub struct InPlaceWriteGuard {
    driver: Arc<Driver>,
    scan: LogIndex,
}

impl AccountHandle {
    /// Registers a rename, which could make a concurrent usage scan miscount. Hold the returned guard until the rename
    /// is done.
    pub fn begin_rename(&self) -> MoveGuard {
        self.begin_move(false)
    }

    /// Returns the guard to hold while a file shrinks in place. The old size stays counted, so the account needs a
    /// scan.
    pub fn begin_shrink(&self) -> MoveGuard {
        self.begin_move(true)
    }

    /// Registers a write to a stored file, which could make a concurrent usage scan miscount. Call it before computing
    /// how much the file grows, and hold the returned guard until the write is done.
    pub fn begin_in_place_write(&self) -> InPlaceWriteGuard {
        let mut locked = self.context.driver.lock();
        locked.on(Event::BeginWrite);
        InPlaceWriteGuard { driver: Arc::clone(&self.context.driver), scan: locked.engine().last_scan() }
    }

    /// Returns the log index of the last usage scan whose start this node confirmed. File sizes cached before that scan
    /// must be read again before growth is charged.
    pub(crate) fn last_scan(&self) -> LogIndex {
        self.context.driver.lock().engine().last_scan()
    }

    fn begin_move(&self, shrinks: bool) -> MoveGuard {
        self.context.driver.on(Event::BeginMove);
        MoveGuard { driver: Arc::clone(&self.context.driver), shrinks }
    }
}

impl Drop for MoveGuard {
    fn drop(&mut self) {
        self.driver.lock().on(Event::EndMove { shrinks: self.shrinks, state: &self.driver.inner.cluster.state() });
    }
}

impl Drop for InPlaceWriteGuard {
    fn drop(&mut self) {
        self.driver.on(Event::EndWrite(self.scan));
    }
}
