//! Frees the quota of removed and replaced files. The freed amount, called a credit, is held back while the file is
//! open on this node.

use std::sync::Arc;

use flotilla_model::command::CreditItem;
use flotilla_model::{Amount, CreditedInode, LogIndex};
use flotilla_quota::Event;
use flotilla_vfs::{CreditClaim, FileStat, InodeName};

use super::driver::Driver;

/// A guard that keeps a removed file's quota from being freed twice. While the guard exists, the cluster remembers the
/// files whose quota it has freed.
///
/// Create the guard before removing the file, and hold it until the quota is freed. If the guard came later, another
/// node could free the same file's quota first, and the cluster could already have forgotten that.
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

    /// Records this node's applied Raft log index, which serves as the timestamp of the removed file's size. Call it
    /// just before reading that size.
    pub fn measure_now(&mut self) {
        self.index = self.driver.inner.cluster.state().applied_index();
        self.driver.on(Event::Unlink(self.token));
    }

    /// Frees the quota of the removed file. The quota is usable once the Raft log has applied the change.
    pub fn credit(self, claim: CreditClaim) {
        self.driver.on(Event::Credit(self.item(claim)));
    }

    /// Frees the quota of `bytes` that were truncated from `part`, the partial file of an interrupted upload.
    ///
    /// The cluster frees quota only once per inode, and the real inode is needed when the file is removed. So this
    /// method reports the bytes under a made-up inode.
    pub fn credit_tail(self, part: InodeName, bytes: u64) {
        let inode = InodeName { inode: !part.inode, birth_ns: self.index.cast_signed() };
        self.credit(CreditClaim { bytes, files: 0, inode, handle: None });
    }

    /// Frees the quota of a file that was renamed into another account. It is reported under a made-up inode, because
    /// the file may come back and be removed.
    pub fn credit_moved(self, file: &FileStat) {
        let birth_ns = (flotilla_cluster::new_request_id().0 as u64 >> 2).cast_signed() + 1;
        let inode = InodeName { inode: !file.inode.inode, birth_ns };
        self.credit(CreditClaim { bytes: file.size, files: 1, inode, handle: None });
    }

    /// Defers freeing the quota of a removed file that is still open. If too many files are deferred, the quota stays
    /// charged and the account is flagged for a scan.
    pub fn hold(self, claim: CreditClaim) -> HeldCredit {
        self.driver.on(Event::HoldCredit { token: self.token, item: self.item(claim) });
        HeldCredit { measuring: self, released: false }
    }

    fn item(&self, claim: CreditClaim) -> CreditItem {
        let inode = match claim.handle {
            Some(handle) => CreditedInode::by_handle(claim.inode.inode, handle),
            None => CreditedInode { inode: claim.inode.inode, birth_ns: claim.inode.birth_ns },
        };
        CreditItem { amount: Amount::of(claim.bytes, claim.files), inode, measured: self.index }
    }
}

impl HeldCredit {
    /// Frees the quota of the removed file after its last handle has closed.
    ///
    /// The file may have grown since its removal. `charged` is the final size that counts towards the quota, and is
    /// freed if it exceeds the size at removal. It is ignored if a usage scan has begun after the Raft log index
    /// `known_at`.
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
