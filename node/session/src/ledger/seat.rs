//! What the charges of one session share.

use std::sync::Arc;

use flotilla_book::Spender;
use flotilla_model::Limits;

use super::driver::Driver;
use super::progress::Progress;

pub(super) struct Seat {
    pub driver: Arc<Driver>,
    pub spender: Spender,
    pub progress: Arc<Progress>,
}

impl Seat {
    /// What the user is held to now. `None`: the account has no limit.
    pub fn limits(&self) -> Option<Limits> {
        self.spender.limits(&self.driver.inner.cluster.state(), self.driver.key.account)
    }
}
