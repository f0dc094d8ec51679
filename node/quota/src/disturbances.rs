//! Tracks the operations that can disturb a scan's walk (protocol rule 7.3).
//!
//! These are renames, shrinks, and in-place writes whose growth was computed from a size that predates the scan.

use flotilla_model::LogIndex;

/// One engine's disturbances. The next settlement reports the finished ones. A scan report also includes those in
/// progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ScanDisturbances {
    /// The index of the last confirmed scan. File sizes recorded before it are stale.
    pub scan: LogIndex,
    /// The number of renames and shrinks in progress.
    moving: u32,
    /// The number of running in-place writes that began after the last confirmation. The next field counts older ones.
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

    /// Counts a new write, and returns the index of the last confirmed scan.
    pub fn begin_write(&mut self) -> LogIndex {
        self.writing += 1;
        self.scan
    }

    /// Ends a write, and returns whether it began before the last confirmation.
    pub fn end_write(&mut self, scan: LogIndex) -> bool {
        if scan == self.scan {
            self.writing -= 1;
            return false;
        }
        self.writing_before -= 1;
        self.moved = true;
        true
    }

    /// Records that a scan is about to be confirmed. A repeated call for the same scan has no effect.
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

    /// Forgets the finished renames, because they precede the walk. Shrinks still count, because another node may have
    /// read the file's size just before one.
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
