//! Credits of caught files: on the way while they are measured, and held back while the file is open here.

use std::sync::Arc;

use flotilla_book::Event;
use flotilla_model::command::CreditItem;
use flotilla_model::{Amount, CREDITS_BY_HANDLE, CreditedInode, LogIndex};
use flotilla_vfs::{CreditClaim, InodeName};

use super::driver::Driver;

/// A file is about to be caught and measured: until this is credited or dropped the log keeps what it needs to tell a second credit
/// from the first. Begun before the capture: another node may have caught the same file, and its credit be forgotten in between.
pub struct Measuring {
    driver: Arc<Driver>,
    token: u64,
    index: LogIndex,
}

/// The credit of a removed file whose disk space is still taken. Dropped without `release` it is lost, and marks.
pub struct HeldCredit {
    measuring: Measuring,
    released: bool,
}

impl Measuring {
    pub(super) fn begin(driver: Arc<Driver>) -> Self {
        let (token, index) = (driver.number(), driver.inner.cluster.state().applied_index());
        driver.on(Event::Capture { token, applied: index });
        Measuring { driver, token, index }
    }

    /// It is measured now, behind what is applied here.
    pub fn measure_now(&mut self) {
        self.index = self.driver.inner.cluster.state().applied_index();
        self.driver.on(Event::Unlink(self.token));
    }

    /// Credits what was measured; usable once the log has applied it.
    pub fn credit(self, claim: CreditClaim) {
        self.driver.on(Event::Credit(self.item(claim)));
    }

    /// Credits what was cut off a part. The credit has a name of its own, because the file's is needed at its removal.
    pub fn credit_tail(self, part: InodeName, bytes: u64) {
        let inode = InodeName { inode: !part.inode, birth_ns: self.index.cast_signed() };
        self.credit(CreditClaim { bytes, files: 0, inode, handle: None });
    }

    /// Keeps the credit back. Where too many are kept it is lost, and the account is marked for a scan.
    pub fn hold(self, claim: CreditClaim) -> HeldCredit {
        self.driver.on(Event::Hold { token: self.token, item: self.item(claim) });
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
    /// The last handle is closed. `charged`: what the file was charged for in the end, if that is more; it counts only if it was known
    /// since the scan `known_at`, the last one.
    pub fn release(mut self, charged: u64, known_at: LogIndex) {
        self.released = true;
        self.measuring.driver.on(Event::Release { token: self.measuring.token, charged, known_at });
    }
}

impl Drop for HeldCredit {
    fn drop(&mut self) {
        if !self.released {
            self.measuring.driver.on(Event::Mark);
        }
    }
}

impl Drop for Measuring {
    fn drop(&mut self) {
        self.driver.on(Event::EndCapture(self.token));
    }
}
