//! Frees the quota of removed and replaced files. The freed amount, called a credit, is held back while the file is
//! open on this node.

use std::sync::Arc;

use flotilla_model::command::CreditItem;
use flotilla_model::level::CREDITS_BY_HANDLE;
use flotilla_model::{Amount, CreditedInode, LogIndex};
use flotilla_quota::Event;
use flotilla_vfs::{CreditClaim, InodeName};

use super::driver::Driver;

/// A guard held from before a file is removed until its quota is freed. Meanwhile the cluster remembers whose quota it
/// has freed, so that no file is subtracted twice.
///
/// If it were created after the removal, another node could free the quota of the same file, and the cluster could
/// forget that in between.
pub struct CaptureGuard {
    driver: Arc<Driver>,
    token: u64,
    index: LogIndex,
}

/// The quota of a removed file that is still open, to be freed by [`Self::release`]. If this is dropped instead, the
/// quota stays charged and the account is flagged for a scan.
pub struct HeldCredit {
    measuring: CaptureGuard,
    released: bool,
}

impl CaptureGuard {
    pub(super) fn begin(driver: Arc<Driver>) -> Self {
        let (token, index) = (driver.number(), driver.inner.cluster.state().applied_index());
        driver.on(Event::Capture { token, applied: index });
        CaptureGuard { driver, token, index }
    }

    /// Records this node's applied log index as the time at which the removed file is measured. Call it just before
    /// measuring.
    pub fn measure_now(&mut self) {
        self.index = self.driver.inner.cluster.state().applied_index();
        self.driver.on(Event::Unlink(self.token));
    }

    /// Frees the quota of the removed file. The quota is usable once the Raft log has applied the change.
    pub fn credit(self, claim: CreditClaim) {
        self.driver.on(Event::Credit(self.item(claim)));
    }

    /// Frees the quota of `bytes` that were truncated from an interrupted upload.
    ///
    /// Quota is freed only once per inode. So this reports a synthetic inode, and leaves the real one for the file's
    /// removal.
    pub fn credit_tail(self, part: InodeName, bytes: u64) {
        let inode = InodeName { inode: !part.inode, birth_ns: self.index.cast_signed() };
        self.credit(CreditClaim { bytes, files: 0, inode, handle: None });
    }

    /// Defers freeing the quota of a removed file that is still open. If too many files are deferred, the quota stays
    /// charged and the account is flagged for a scan.
    pub fn hold(self, claim: CreditClaim) -> HeldCredit {
        self.driver.on(Event::HoldCredit { token: self.token, item: self.item(claim) });
        HeldCredit { measuring: self, released: false }
    }

    fn item(&self, claim: CreditClaim) -> CreditItem {
        let all_know_handles = || self.driver.inner.cluster.state().feature_level() >= CREDITS_BY_HANDLE;
        let inode = match claim.handle.filter(|_| all_know_handles()) {
            Some(handle) => CreditedInode::by_handle(claim.inode.inode, handle),
            None => CreditedInode { inode: claim.inode.inode, birth_ns: claim.inode.birth_ns },
        };
        CreditItem { amount: Amount::of(claim.bytes, claim.files), inode, measured: self.index }
    }
}

impl HeldCredit {
    /// Frees the quota of the removed file after its last handle has closed.
    ///
    /// `charged` is the final size for which the file was charged. It is used if it exceeds the size measured at
    /// removal, unless a scan newer than `known_at` has begun.
    pub fn release(mut self, charged: u64, known_at: LogIndex) {
        self.released = true;
        self.measuring.driver.on(Event::ReleaseCredit { token: self.measuring.token, charged, known_at });
    }
}

impl Drop for HeldCredit {
    fn drop(&mut self) {
        if !self.released {
            self.measuring.driver.on(Event::Mark);
        }
    }
}

impl Drop for CaptureGuard {
    fn drop(&mut self) {
        self.driver.on(Event::EndCapture(self.token));
    }
}
