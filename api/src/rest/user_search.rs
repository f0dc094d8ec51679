//! The REST handlers for `/search/users` and `/watchlist`. Below `/users` they would hide users of those names.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extract::QueryParams;
use super::reply::JsonResponse;
use super::{ErrorResponse, ReadOptions};
use crate::json::user::UserShown;
use crate::service::records::user_search::{FoundUsers, UserQuery, UserSummary};
use crate::service::{Caller, Service};

const DEFAULT_LIMIT: usize = 100;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct SearchQuery {
    /// A filter line, such as `acme role:partners quota>90 expires<14d login>90d disabled`.
    filter: String,
    /// `name`, `quota`, `expires` or `login`, with a leading `-` for descending order. By default, names that begin
    /// with the filter's first word precede the other names.
    sort: String,
    /// The `next_page_token` of the previous page of the same search.
    page_token: String,
    /// The page size, from 1 to 1000. The default is 100.
    limit: Option<usize>,
}

/// A user with the values that a search derives.
#[derive(Serialize, JsonSchema)]
struct FoundUser {
    user: UserShown,
    /// `enabled`, `disabled`, `expired` or `moving`.
    state: &'static str,
    /// The share of the fuller limit that is stored or granted for uploads. It is absent without a quota.
    #[serde(skip_serializing_if = "Option::is_none")]
    quota_percent: Option<f64>,
    /// Whether the home has been counted. If not, it may be fuller.
    quota_counted: bool,
}

/// One page of a search.
#[derive(Serialize, JsonSchema)]
pub(super) struct UserPage {
    users: Vec<FoundUser>,
    /// The number of users that the caller may see.
    total: usize,
    /// The number of matches on all pages. It is absent if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    matched: Option<usize>,
    /// The number of users that were searched so far.
    searched: usize,
    /// Whether the time ran out before the page was full. More matches may follow, even if the page is empty.
    incomplete: bool,
    /// The token that continues the search. It is empty only at the end.
    next_page_token: String,
}

/// The users who need attention.
#[derive(Serialize, JsonSchema)]
pub(super) struct Watchlist {
    /// The time of the count, in milliseconds since 1970. It is at most a minute old.
    counted_at: u64,
    /// The number of users over 90 % of a quota.
    near_quota_count: usize,
    /// The fullest 100 of them.
    near_quota: Vec<FoundUser>,
    /// The number of users who expire within 14 days.
    near_expiry_count: usize,
    /// The first 100 of them to expire.
    near_expiry: Vec<FoundUser>,
}

pub(super) async fn find(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    QueryParams(SearchQuery { filter, sort, page_token, limit }): QueryParams<SearchQuery>,
) -> Result<JsonResponse<UserPage>, ErrorResponse> {
    let query = UserQuery { filter, sort, page_token, limit: limit.unwrap_or(DEFAULT_LIMIT) };
    let (state, found) = service.find_users(&caller, &query, read_options.stale).await?;
    let FoundUsers { users, total, matched, searched, incomplete, next_page_token, .. } = found;
    let users = shown(&service, &state, &users);
    let page = UserPage { users, total, matched, searched, incomplete, next_page_token };
    Ok(JsonResponse::at(state.applied_index(), page))
}

pub(super) async fn watchlist(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
) -> Result<JsonResponse<Watchlist>, ErrorResponse> {
    let (state, list) = service.user_watchlist(&caller, read_options.stale).await?;
    let list = Watchlist {
        counted_at: list.counted_at,
        near_quota_count: list.near_quota.count,
        near_quota: shown(&service, &state, &list.near_quota.worst),
        near_expiry_count: list.near_expiry.count,
        near_expiry: shown(&service, &state, &list.near_expiry.worst),
    };
    Ok(JsonResponse::at(state.applied_index(), list))
}

fn shown(service: &Service, state: &flotilla_model::State, rows: &[UserSummary]) -> Vec<FoundUser> {
    let found = |row: &UserSummary| {
        let user = super::users::shown(service, state, state.user(&row.username)?);
        Some(FoundUser {
            user,
            state: row.state.word(),
            quota_percent: row.quota_percent,
            quota_counted: row.is_counted,
        })
    };
    rows.iter().filter_map(found).collect()
}
