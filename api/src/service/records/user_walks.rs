//! What the walks over all users share on one node: their turns, and their last watchlists.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use flotilla_model::{Name, RoleSpec, State};
use tokio::sync::Semaphore;

use super::user_search::UserSummary;

/// The limits and the cache that all searches on a node share.
pub(in crate::service) struct UserWalks {
    pub(super) budgeted: Arc<Semaphore>,
    /// The turn of the walks over all users. They queue apart, so that they delay no other search.
    pub(super) full: Arc<Semaphore>,
    pub(super) watchlists: Cache,
}

impl Default for UserWalks {
    fn default() -> Self {
        let (budgeted, full) = (Arc::new(Semaphore::new(2)), Arc::new(Semaphore::new(1)));
        UserWalks { budgeted, full, watchlists: Cache::default() }
    }
}

/// The users who need attention, among those that the caller may see.
#[derive(Clone, Debug)]
pub struct Watchlist {
    /// The time of the walk, in ms since 1970.
    pub counted_at: u64,
    /// The number of users at that time.
    pub total: usize,
    pub near_quota: Watched,
    pub near_expiry: Watched,
}

/// The users who meet one condition. A user enters at the next walk, and a listed one leaves at once.
#[derive(Clone, Debug)]
pub struct Watched {
    pub count: usize,
    /// At most 100 users with their current values, the worst first.
    pub worst: Vec<UserSummary>,
}

/// The last walk of each tenant, and that of all users.
#[derive(Default)]
pub(super) struct Cache(parking_lot::Mutex<HashMap<Option<Name>, Slot>>);

/// A walk's result. The walking thread holds the lock, so that concurrent callers share one walk.
type Slot = Arc<tokio::sync::Mutex<Option<(Instant, Arc<Watchlist>)>>>;

impl Cache {
    /// Returns a tenant's slot. Adding one drops those of deleted roles.
    pub(super) fn slot(&self, state: &State, tenant: &Option<Name>) -> Slot {
        let mut slots = self.0.lock();
        if !slots.contains_key(tenant) {
            slots.retain(|role, _| role.as_ref().is_none_or(|role| state.record::<RoleSpec>(role).is_some()));
        }
        Arc::clone(slots.entry(tenant.clone()).or_default())
    }
}
