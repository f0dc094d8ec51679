//! Tracks a connection's public key offers that did not lead to a login.

use parking_lot::Mutex;

use super::cause::RefusalReason;

/// The last unsuccessful key offer of a connection, with the number of such offers.
#[derive(Default)]
pub(crate) struct KeyOffers(Mutex<Option<KeyOffer>>);

pub(crate) struct KeyOffer {
    pub username: String,
    pub is_user: bool,
    pub why: RefusalReason,
    pub times: usize,
}

impl KeyOffers {
    pub fn slot(&self) -> parking_lot::MutexGuard<'_, Option<KeyOffer>> {
        self.0.lock()
    }

    pub fn note(&self, username: &str, is_user: bool, why: RefusalReason) {
        let mut slot = self.slot();
        let times = slot.as_ref().map_or(0, |offer| offer.times) + 1;
        *slot = Some(KeyOffer { username: username.to_owned(), is_user, why, times });
    }

    /// Forgets the connection's public key offers. Call it once the client sends a password or a signature, because
    /// that login attempt is reported instead.
    pub fn forget(&self) {
        *self.slot() = None;
    }
}
