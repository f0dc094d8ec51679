//! The bandwidth and the transfer quota that all sessions of a user share on this node.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use flotilla_model::{Epoch, LogIndex, User, Username};
use parking_lot::Mutex;

use super::{bandwidth, transfer_quota};

/// The limits that all sessions of a user share on this node. Each array is indexed by `Direction`.
#[derive(Default)]
pub(crate) struct UserMeter {
    pub pacers: [Arc<bandwidth::Pacer>; 2],
    pub shares: [Arc<tokio::sync::Mutex<transfer_quota::Share>>; 2],
}

/// A user's name and incarnation, and the node's epoch.
type MeterKey = (Username, LogIndex, Epoch);

#[derive(Default)]
pub(crate) struct UserMeters(Mutex<HashMap<MeterKey, Weak<UserMeter>>>);

impl UserMeters {
    pub fn of(&self, user: &User, epoch: Epoch) -> Arc<UserMeter> {
        let mut all = self.0.lock();
        if all.len() == all.capacity() {
            all.retain(|_, meter| meter.strong_count() > 0);
        }
        let known = all.entry((user.username.clone(), user.incarnation, epoch)).or_default();
        let meter = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&meter);
        meter
    }
}
