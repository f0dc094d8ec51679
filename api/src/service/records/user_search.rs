//! Searches and sorts users. There is no index: a search walks a snapshot of the state on a blocking thread.
//!
//! A walk in name order stops after [`WALK_BUDGET`] and says so. Any other order needs every user, so its walk always
//! runs to the end.

mod cursor;
mod filter;
mod order;
mod parse;
mod summary;
#[cfg(test)]
mod tests;
mod walk;
mod watchlist;

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_model::State;
use tokio::sync::Semaphore;

pub use self::order::{SortKey, UserOrder};
pub use self::parse::{quote, with_term};
pub use self::summary::{UserState, UserSummary};
use self::walk::Search;
pub use self::watchlist::{NEAR_EXPIRY, NEAR_QUOTA};
pub use super::user_walks::{Watched, Watchlist};
use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{Caller, Service};

/// The maximum number of users in one page.
pub const MAX_FOUND: usize = 1_000;
/// How long the first page of a walk in name order may take. It leaves room to answer within 100 ms.
const WALK_BUDGET: Duration = Duration::from_millis(60);
/// The same for later pages. Whoever goes on wants the result, and not a dozen further empty pages.
const LATER_WALK_BUDGET: Duration = Duration::from_secs(1);
/// The shortest and the longest wait for a walk's result. Between them, the request's deadline decides.
const RESULT_WAIT: Range<Duration> = Duration::from_millis(200)..Duration::from_secs(60);
/// The number of users that a walk visits between two readings of the clock.
const CLOCK_STRIDE: usize = 256;
/// How long a walk may wait for its turn.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// A search as the client sent it.
#[derive(Clone, Debug, Default)]
pub struct UserQuery {
    /// A filter line, such as `acme role:partners quota>90`. An empty one matches every user.
    pub filter: String,
    /// A [`UserOrder`]. If it is empty, names that begin with the filter's first word precede the other names.
    pub sort: String,
    /// The `next_page_token` of the previous page of the same search.
    pub page_token: String,
    /// The page size, from 1 to [`MAX_FOUND`].
    pub limit: usize,
}

/// One page of a search. Its counts cover only the users that the caller may see.
#[derive(Clone, Debug, Default)]
pub struct FoundUsers {
    pub users: Vec<UserSummary>,
    /// The number of users, whether they match or not.
    pub total: usize,
    /// The number of matches on all pages, if it is known.
    pub matched: Option<usize>,
    /// The number of matches on earlier pages.
    pub offset: usize,
    /// The number of users that were searched for this page and the earlier ones.
    pub searched: usize,
    /// Whether the time ran out before the page was full. More matches may follow, even if the page is empty.
    pub incomplete: bool,
    /// The token that continues the search. It is empty only at the end.
    pub next_page_token: String,
}

impl Service {
    /// Returns a page of matching users, and the state that they were read from.
    pub async fn find_users(
        &self,
        caller: &Caller,
        query: &UserQuery,
        stale: bool,
    ) -> Result<(Arc<State>, FoundUsers), ApiError> {
        caller.authorize(Verb::ListUsers)?;
        let search = Search::new(query, caller.role.clone(), wall_ms())?;
        let state = self.state(stale).await?;
        let turns = if search.needs_all_users() { &self.user_walks.full } else { &self.user_walks.budgeted };
        let budget = match query.page_token.as_str() {
            "" => WALK_BUDGET,
            _ => request_context::cap_timeout(LATER_WALK_BUDGET * 2) / 2,
        };
        run_walk(turns, move || {
            let end = Instant::now() + budget;
            let found = search.run(&state, |steps| steps.is_multiple_of(CLOCK_STRIDE) && Instant::now() >= end);
            (state, found)
        })
        .await
    }
}

/// Runs a walk on a blocking thread. The thread holds the turn, so that an abandoned request still counts.
async fn run_walk<T: Send + 'static>(
    turns: &Arc<Semaphore>,
    walk: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let turn = wait_for_turn(Arc::clone(turns).acquire_owned()).await?.expect("the semaphore is never closed");
    let thread = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        walk()
    });
    let ended =
        tokio::time::timeout(request_context::cap_timeout(RESULT_WAIT.end).max(RESULT_WAIT.start), thread).await;
    let ended = ended.map_err(|_| ApiError::new(Code::TooMany, "there are too many users to read in time"))?;
    ended.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}

async fn wait_for_turn<T>(turn: impl Future<Output = T>) -> Result<T, ApiError> {
    let waited = tokio::time::timeout(request_context::cap_timeout(MAX_WAIT), turn).await;
    waited.map_err(|_| ApiError::new(Code::TooMany, "this node is busy with other searches: try again"))
}
