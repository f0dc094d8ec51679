//! Tracks a connection's public key offers that did not lead to a login.

use parking_lot::Mutex;

use super::cause::{RefusalCause, RefusalReason};

/// The most fingerprints that one refusal names.
const MAX_KEYS: usize = 6;

/// The last unsuccessful key offer of a connection, with the number of such offers.
#[derive(Default)]
pub(crate) struct KeyOffers(Mutex<Option<KeyOffer>>);

pub(crate) struct KeyOffer {
    pub username: String,
    pub is_user: bool,
    pub why: RefusalReason,
    pub times: usize,
    /// The fingerprints of the first keys that were rejected.
    pub keys: Vec<String>,
    /// Why the last unusable key or certificate was declined. Clients go on with other keys, which would hide that.
    pub declined: Option<String>,
}

impl KeyOffers {
    pub fn slot(&self) -> parking_lot::MutexGuard<'_, Option<KeyOffer>> {
        self.0.lock()
    }

    pub fn note(&self, username: &str, is_user: bool, why: RefusalReason, key: Option<String>) {
        let mut slot = self.slot();
        let (times, mut keys, declined) =
            slot.take().map(|offer| (offer.times, offer.keys, offer.declined)).unwrap_or_default();
        let is_new = |key: &String| keys.len() < MAX_KEYS && !keys.contains(key);
        keys.extend(key.filter(is_new));
        *slot = Some(KeyOffer { username: username.to_owned(), is_user, why, times: times + 1, keys, declined });
    }

    /// Records an offer that no user could log in with.
    pub fn note_declined(&self, username: &str, is_user: bool, text: String) {
        self.note(username, is_user, RefusalCause::NoKeyTaken.because(text.clone()), None);
        if let Some(offer) = &mut *self.slot() {
            offer.declined = Some(text);
        }
    }

    /// Forgets the connection's public key offers. Call it once the client sends a password or a signature, because
    /// that login attempt is reported instead.
    pub fn forget(&self) {
        *self.slot() = None;
    }
}
