//! Guards for operations that a scan's walk can miss (protocol rule 7.3).
//!
//! The quota engine tracks these operations while they run, and reports them afterwards.

use std::sync::Arc;

use flotilla_book::Event;
use flotilla_model::LogIndex;

use super::account::AccountHandle;
use super::driver::Driver;

/// A guard held around the system call that renames a file or shrinks it in place.
pub struct Moving {
    driver: Arc<Driver>,
    shrinks: bool,
}

/// A guard held for a write in place, from before its growth is computed until it is stored.
pub struct WritingInPlace {
    driver: Arc<Driver>,
    scan: LogIndex,
}

impl AccountHandle {
    /// Returns the guard to hold during a rename.
    pub fn moving(&self) -> Moving {
        self.begin_move(false)
    }

    /// Returns the guard to hold while a file shrinks in place. The old size stays counted, so the account needs a
    /// scan.
    pub fn shrinking(&self) -> Moving {
        self.begin_move(true)
    }

    /// Returns the guard to hold during a write in place. Take it before computing the growth.
    pub fn writing_in_place(&self) -> WritingInPlace {
        let mut turn = self.seat.driver.lock();
        turn.on(Event::BeginWrite);
        WritingInPlace { driver: Arc::clone(&self.seat.driver), scan: turn.book().last_scan() }
    }

    /// Returns the last scan that this node confirmed. The charged sizes of open files from before that scan are stale.
    pub(crate) fn last_scan(&self) -> LogIndex {
        self.seat.driver.lock().book().last_scan()
    }

    fn begin_move(&self, shrinks: bool) -> Moving {
        self.seat.driver.on(Event::BeginMove);
        Moving { driver: Arc::clone(&self.seat.driver), shrinks }
    }
}

impl Drop for Moving {
    fn drop(&mut self) {
        self.driver.lock().on(Event::EndMove { shrinks: self.shrinks, state: &self.driver.inner.cluster.state() });
    }
}

impl Drop for WritingInPlace {
    fn drop(&mut self) {
        self.driver.on(Event::EndWrite(self.scan));
    }
}
