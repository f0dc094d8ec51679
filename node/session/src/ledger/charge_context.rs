//! The quota engine, user and progress tracker that all quota reservations of one session share.

use std::sync::Arc;

use flotilla_model::Limits;
use flotilla_quota::Spender;

use super::driver::Driver;
use super::progress::Progress;

pub(super) struct ChargeContext {
    pub driver: Arc<Driver>,
    pub spender: Spender,
    pub progress: Arc<Progress>,
}

impl ChargeContext {
    /// Returns the user's current limits, or `None` if the account has no limit.
    pub fn limits(&self) -> Option<Limits> {
        self.spender.limits(&self.driver.inner.cluster.state(), self.driver.key.account)
    }
}
