//! Credits for captured files. A credit is held back while its file is open on this node.

use std::sync::Arc;

use flotilla_model::command::CreditItem;
use flotilla_model::level::CREDITS_BY_HANDLE;
use flotilla_model::{Amount, CreditedInode, LogIndex};
use flotilla_quota::Event;
use flotilla_vfs::{CreditClaim, InodeName};

use super::driver::Driver;

/// A guard for a file that is being captured and measured. Until it is credited or dropped, the log retains the records
/// that detect a duplicate credit.
///
/// Create it before the capture. Otherwise another node could capture the same file, and the log could forget that
/// node's credit in between.
pub struct CaptureGuard {
    driver: Arc<Driver>,
    token: u64,
    index: LogIndex,
}

/// The credit of a removed file that still takes disk space. If it is dropped without [`Self::release`], the credit is
/// lost and the account is marked for a scan.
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

    /// Records that the measurement begins now, after the index that this node has applied.
    pub fn measure_now(&mut self) {
        self.index = self.driver.inner.cluster.state().applied_index();
        self.driver.on(Event::Unlink(self.token));
    }

    /// Credits the measured file. The quota is usable once the credit is applied.
    pub fn credit(self, claim: CreditClaim) {
        self.driver.on(Event::Credit(self.item(claim)));
    }

    /// Credits the bytes that were truncated from a part. The credit uses a synthetic inode name, because the real one
    /// is needed when the file is removed.
    pub fn credit_tail(self, part: InodeName, bytes: u64) {
        let inode = InodeName { inode: !part.inode, birth_ns: self.index.cast_signed() };
        self.credit(CreditClaim { bytes, files: 0, inode, handle: None });
    }

    /// Holds the credit back. If too many are held, it is lost and the account is marked for a scan.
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
    /// Releases the credit after the file's last handle has closed.
    ///
    /// `charged` is the file's final charged size. It replaces a smaller measured size, but only if `known_at` is still
    /// the latest scan.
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
