//! Lists the users who are near their quota or their expiry.
//!
//! A call walks the caller's users if their last walk is a minute old. Nothing runs between calls.

use std::ops::Bound::Unbounded;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_model::{Name, State, Username};

use super::filter::Filter;
use super::order::{Lowest, SortKey, UserOrder};
use super::parse::parse;
use super::walk::count_users;
use super::{UserSummary, run_walk, wait_for_turn};
use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::records::user_walks::{Watched, Watchlist};
use crate::service::{Caller, Service};

/// The filter line of [`Watchlist::near_quota`].
pub const NEAR_QUOTA: &str = "quota>90";
/// The filter line of [`Watchlist::near_expiry`].
pub const NEAR_EXPIRY: &str = "expires<14d";
const MAX_AGE: Duration = Duration::from_secs(60);
const MAX_WORST: usize = 100;

impl Service {
    /// Returns the caller's watchlist, and the state that its rows were read from.
    pub async fn user_watchlist(&self, caller: &Caller, stale: bool) -> Result<(Arc<State>, Watchlist), ApiError> {
        caller.authorize(Verb::ListUsers)?;
        let state = self.state(stale).await?;
        let walked = self.recent_watchlist(Arc::clone(&state), caller.role.clone(), Instant::now()).await?;
        let [quota, expiry] = Condition::both(wall_ms());
        let near_quota = quota.refresh(&state, caller, &walked.near_quota);
        let near_expiry = expiry.refresh(&state, caller, &walked.near_expiry);
        Ok((state, Watchlist { near_quota, near_expiry, ..*walked }))
    }

    /// Returns the result of the last walk, or walks again if it is too old at `now`.
    pub(super) async fn recent_watchlist(
        &self,
        state: Arc<State>,
        tenant: Option<Name>,
        now: Instant,
    ) -> Result<Arc<Watchlist>, ApiError> {
        let mut slot = wait_for_turn(self.user_walks.watchlists.slot(&state, &tenant).lock_owned()).await?;
        if let Some((_, list)) = slot.as_ref().filter(|(begun, _)| now.duration_since(*begun) < MAX_AGE) {
            return Ok(Arc::clone(list));
        }
        run_walk(&self.user_walks.full, move || {
            let list = Arc::new(walk(&state, tenant.as_ref(), wall_ms()));
            *slot = Some((now, Arc::clone(&list)));
            list
        })
        .await
    }
}

fn walk(state: &State, tenant: Option<&Name>, now: u64) -> Watchlist {
    let mut lists = Condition::both(now).map(|condition| (condition, Lowest::new(MAX_WORST)));
    for user in state.users_between(tenant, Unbounded, Unbounded).filter_map(|(_, user)| user) {
        for (condition, worst) in &mut lists {
            if condition.filter.matches(state, user) {
                worst.offer(condition.order.rank(state, user), &user.username);
            }
        }
    }
    let summary = |(_, name): (u64, &Username)| state.user(name).map(|user| UserSummary::of(state, user, now));
    let [near_quota, near_expiry] = lists.map(|(_, worst)| Watched {
        count: worst.offered,
        worst: worst.into_sorted().into_iter().filter_map(summary).collect(),
    });
    Watchlist { counted_at: now, total: count_users(state, tenant), near_quota, near_expiry }
}

/// A reason to watch a user, with the order that puts the worst first.
struct Condition {
    filter: Filter,
    order: UserOrder,
}

impl Condition {
    fn both(now: u64) -> [Condition; 2] {
        [(NEAR_QUOTA, SortKey::Quota, true), (NEAR_EXPIRY, SortKey::Expiry, false)].map(|(line, key, descending)| {
            Condition { filter: parse(line, now).expect("the line is valid"), order: UserOrder { key, descending } }
        })
    }

    /// Reads the listed users again. It drops those who no longer meet the condition or have left the tenant.
    fn refresh(&self, state: &State, caller: &Caller, walked: &Watched) -> Watched {
        let users = walked.worst.iter().filter_map(|row| state.user(&row.username));
        let mut users: Vec<_> = users.filter(|user| caller.sees(user) && self.filter.matches(state, user)).collect();
        users.sort_by_cached_key(|user| (self.order.rank(state, user), user.username.clone()));
        Watched {
            count: walked.count - (walked.worst.len() - users.len()),
            worst: users.into_iter().map(|user| UserSummary::of(state, user, self.filter.now)).collect(),
        }
    }
}
