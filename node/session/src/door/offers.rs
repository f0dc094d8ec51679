//! The keys that one connection offered in vain.

use std::sync::{Mutex, PoisonError};

use super::cause::Why;

/// Of one connection: the last key that was offered in vain, and how many there were.
#[derive(Default)]
pub(crate) struct Offers(Mutex<Option<Offer>>);

pub(crate) struct Offer {
    pub username: String,
    pub is_user: bool,
    pub why: Why,
    pub times: usize,
}

impl Offers {
    pub fn slot(&self) -> std::sync::MutexGuard<'_, Option<Offer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn note(&self, username: &str, is_user: bool, why: Why) {
        let mut slot = self.slot();
        let times = slot.as_ref().map_or(0, |offer| offer.times) + 1;
        *slot = Some(Offer { username: username.to_owned(), is_user, why, times });
    }

    /// The client has tried something else, and that is what counts.
    pub fn forget(&self) {
        *self.slot() = None;
    }
}
