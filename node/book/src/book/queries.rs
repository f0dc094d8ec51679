//! What a driver may read of a book.

use flotilla_model::{Amount, Limits, LogIndex, State};

use super::Book;
use crate::key::BookKey;
use crate::unsettled::Unsettled;

impl Book {
    pub fn key(&self) -> BookKey {
        self.key
    }

    pub fn held(&self, upload: u64) -> Amount {
        self.room.held(upload)
    }

    /// Whether the upload holds room that a user with these limits may not spend (4.4).
    pub fn is_outdated(&self, upload: u64, limits: Limits) -> bool {
        self.room.is_outdated(upload, limits)
    }

    /// Granted room that no upload holds and that a user with these limits may spend.
    pub fn spendable(&self, limits: Limits) -> Amount {
        self.room.spendable(limits)
    }

    /// Whether the upload's ask waits in the log.
    pub fn is_waiting(&self, upload: u64) -> bool {
        self.asks.is_waiting(upload)
    }

    /// Bytes of removed files that are still open here.
    pub fn held_back_bytes(&self) -> i64 {
        self.captures.held_bytes()
    }

    /// The scan that this node confirmed last. Sizes of files in place from before it do not count.
    pub fn last_scan(&self) -> LogIndex {
        self.unseen.scan
    }

    pub fn unsettled(&self) -> &Unsettled {
        &self.unsettled
    }

    /// Whether the log has to hear of something.
    pub fn is_dirty(&self) -> bool {
        let has_idle_room = self.members == 0 && !self.room.spendable(Limits::NONE).is_zero();
        !self.unsettled.has_told(self.unsettled.changes()) || has_idle_room
    }

    /// Whether a session that left at this count of changes may be closed in the log.
    pub fn may_close(&self, changes: u64) -> bool {
        self.unsettled.has_told(changes) && (self.members > 0 || !(self.is_dirty() || self.has_errands()))
    }

    /// Whether the book may be forgotten. It stays while the log has its row: if the epoch ends, somebody must say that nothing runs.
    pub fn is_over(&self, state: &State) -> bool {
        if !state.epoch_alive(self.key.node, self.key.epoch) {
            return self.post.is_settled_dead();
        }
        let is_known = state.account(self.key.account).is_some_and(|row| self.key.holder_in(row).is_some());
        !is_known && !self.is_in_use() && !self.is_dirty()
    }

    pub(super) fn is_in_use(&self) -> bool {
        let has_jobs = self.room.has_uploads() || self.captures.oldest().is_some() || !self.unseen.is_quiet();
        self.members > 0 || has_jobs || self.has_errands()
    }

    fn has_errands(&self) -> bool {
        self.asks.is_on_the_way() || self.post.is_carrying()
    }
}
