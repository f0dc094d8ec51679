//! What sessions do that the walk of a scan may miss: noted while it is under way, told once it is over (`docs/protocol.md` 7.3).

use std::sync::Arc;

use flotilla_book::Event;
use flotilla_model::LogIndex;

use super::account::AccountHandle;
use super::driver::Driver;

/// A rename, or a file in place that becomes shorter: from before the system call until after it.
pub struct Moving {
    driver: Arc<Driver>,
    shrinks: bool,
}

/// A write in place, from before its growth is judged until it is stored.
pub struct WritingInPlace {
    driver: Arc<Driver>,
    scan: LogIndex,
}

impl AccountHandle {
    /// Call before something is renamed.
    pub fn moving(&self) -> Moving {
        self.begin_move(false)
    }

    /// Call before a file in place becomes shorter; it stays counted, so a scan is wanted.
    pub fn shrinking(&self) -> Moving {
        self.begin_move(true)
    }

    /// Call before it is judged by how much a write in place makes its file grow.
    pub fn writing_in_place(&self) -> WritingInPlace {
        let mut turn = self.seat.driver.lock();
        turn.on(Event::BeginWrite);
        WritingInPlace { driver: Arc::clone(&self.seat.driver), scan: turn.book().last_scan() }
    }

    /// The scan that this node confirmed last: for what a file in place is charged is not known any more from before it.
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
