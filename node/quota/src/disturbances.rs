//! Tracks the file operations that can make a concurrent usage scan miscount (protocol rule 7.3).
//!
//! These are renames, truncations, and in-place writes whose growth was computed from a file size that predates the
//! scan. A node *confirms* a scan before the directory walk starts, and *reports* such operations after the walk.

use flotilla_model::LogIndex;

/// This node's operations on one account that can make a concurrent usage scan miscount.
///
/// Finished operations are flagged in the next usage update to the Raft log. The update that follows a scan's directory
/// walk also flags those in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ScanDisturbances {
    /// The log index of the last usage scan whose start this node confirmed. File sizes recorded before that scan are
    /// stale.
    pub scan: LogIndex,
    /// The number of renames and truncations in progress.
    moving: u32,
    /// The number of running in-place writes that began after this node last confirmed the start of a scan.
    /// `writing_before` counts those that began earlier.
    writing: u32,
    writing_before: u32,
    moved: bool,
    pub shrunk: bool,
}

impl ScanDisturbances {
    pub fn take(&mut self) -> bool {
        std::mem::take(&mut self.moved) | std::mem::take(&mut self.shrunk)
    }

    pub fn is_quiet(&self) -> bool {
        self.moving == 0 && self.writing == 0 && self.writing_before == 0
    }

    pub fn is_moving(&self) -> bool {
        self.moving > 0
    }

    pub fn begin_move(&mut self) {
        self.moving += 1;
    }

    pub fn end_move(&mut self, shrunk: bool) {
        self.moving -= 1;
        self.moved = true;
        self.shrunk |= shrunk;
    }

    /// Records the start of an in-place write. Returns the log index of the latest usage scan, to pass to
    /// [`Self::end_write`].
    pub fn begin_write(&mut self) -> LogIndex {
        self.writing += 1;
        self.scan
    }

    /// Records the end of an in-place write, and returns whether a usage scan started while it ran. `scan` is the
    /// result of [`Self::begin_write`].
    pub fn end_write(&mut self, scan: LogIndex) -> bool {
        if scan == self.scan {
            self.writing -= 1;
            return false;
        }
        self.writing_before -= 1;
        self.moved = true;
        true
    }

    /// Records the start of the usage scan at log index `begun`. All running writes now count as older than the scan. A
    /// repeated call for the same scan has no effect.
    pub fn begin_scan(&mut self, begun: LogIndex) {
        if begun <= self.scan {
            return;
        }
        self.scan = begun;
        self.writing_before += std::mem::take(&mut self.writing);
    }

    pub fn has_earlier_writes(&self) -> bool {
        self.writing_before > 0
    }

    /// Forgets the finished renames, which cannot affect a scan that has not walked the directories yet.
    ///
    /// Finished truncations are kept, because another node may have read the file's size just before the truncation.
    pub fn forget_moves(&mut self) {
        self.moved = false;
    }

    pub fn is_in_progress(&self) -> bool {
        self.moving > 0 || self.has_earlier_writes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_began_before_a_confirmation_is_told_when_it_is_over() {
        let mut disturbances = ScanDisturbances::default();
        let before = disturbances.begin_write();
        disturbances.begin_scan(7);
        let after = disturbances.begin_write();
        disturbances.begin_scan(7);
        assert!(disturbances.has_earlier_writes() && disturbances.is_in_progress());
        assert!(!disturbances.end_write(after) && !disturbances.take());
        assert!(disturbances.end_write(before) && disturbances.take());
        assert!(disturbances.is_quiet() && !disturbances.take());
    }

    #[test]
    fn a_confirmation_forgets_renames_that_are_over_and_no_shrinks() {
        let mut disturbances = ScanDisturbances::default();
        disturbances.begin_move();
        disturbances.begin_move();
        disturbances.end_move(false);
        disturbances.forget_moves();
        assert!(disturbances.is_in_progress() && !disturbances.take(), "one is under way, one was before the walk");
        disturbances.end_move(true);
        disturbances.forget_moves();
        assert!(disturbances.take() && !disturbances.take());
    }
}
