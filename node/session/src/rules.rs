//! Enforces a user's rules beyond permissions and the storage quota (protocol section 20).

mod access_time;
mod bandwidth;

pub mod patterns;
mod start_folder;
mod transfer_quota;

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::UNIX_EPOCH;

use flotilla_model::{Epoch, LogIndex, User, Username, WallTime};
use parking_lot::Mutex;

pub use self::access_time::{LocalTime, TimeZone};
pub use self::bandwidth::{Bandwidth, SharedRate};

/// The limits that all sessions of a user share on this node. Each array is indexed by `Direction`.
#[derive(Default)]
pub(crate) struct UserMeter {
    pacers: [Arc<bandwidth::Pacer>; 2],
    shares: [Arc<tokio::sync::Mutex<transfer_quota::Share>>; 2],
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

pub(crate) fn wall_time() -> WallTime {
    WallTime(UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64))
}
