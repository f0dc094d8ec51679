//! Tracks a connection's public key offers that did not lead to a login.

use parking_lot::Mutex;

use super::cause::Why;

/// The last unsuccessful key offer of a connection, with the number of such offers.
#[derive(Default)]
pub(crate) struct Offers(Mutex<Option<Offer>>);

pub(crate) struct Offer {
    pub username: String,
    pub is_user: bool,
    pub why: Why,
    pub times: usize,
}

impl Offers {
    pub fn slot(&self) -> parking_lot::MutexGuard<'_, Option<Offer>> {
        self.0.lock()
    }

    pub fn note(&self, username: &str, is_user: bool, why: Why) {
        let mut slot = self.slot();
        let times = slot.as_ref().map_or(0, |offer| offer.times) + 1;
        *slot = Some(Offer { username: username.to_owned(), is_user, why, times });
    }

    /// Clears the offers after a real login attempt, which is reported instead.
    pub fn forget(&self) {
        *self.slot() = None;
    }
}
