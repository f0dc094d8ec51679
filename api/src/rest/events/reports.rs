//! The REST handlers for the life of a file, daily totals, and a user at some time.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::search::time;
use crate::human::date::{parse_from, parse_until};
use crate::rest::extract::QueryParams;
use crate::rest::reply::{ErrorResponse, JsonResponse, ReadOptions};
use crate::service::activity::events::{EventSearch, FileLife, Totals};
use crate::service::{Caller, Service};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct FileQuery {
    username: String,
    /// A path that the file has or had, as this user sees it.
    path: String,
    /// Selects the last file at the path before this time, written as for `/events`.
    until: Option<String>,
}

pub(crate) async fn file(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    ReadOptions { stale }: ReadOptions,
    QueryParams(FileQuery { username, path, until }): QueryParams<FileQuery>,
) -> Result<JsonResponse<FileLife>, ErrorResponse> {
    let search = EventSearch { username, path, until_time: time("until", until, parse_until)?, ..Default::default() };
    let (index, life) = service.file_life(&caller, search, stale).await?;
    Ok(JsonResponse::at(index, life))
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct TotalsQuery {
    /// Only the totals of this user.
    username: Option<String>,
    /// The first day in UTC, written as for `/events`.
    from: Option<String>,
    /// The last day.
    until: Option<String>,
}

pub(crate) async fn totals(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    ReadOptions { stale }: ReadOptions,
    QueryParams(TotalsQuery { username, from, until }): QueryParams<TotalsQuery>,
) -> Result<JsonResponse<Totals>, ErrorResponse> {
    let (from_time, until_time) = (time("from", from, parse_from)?, time("until", until, parse_until)?);
    let search = EventSearch { username: username.unwrap_or_default(), from_time, until_time, ..Default::default() };
    let (index, totals) = service.totals(&caller, search, stale).await?;
    Ok(JsonResponse::at(index, totals))
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct UserQuery {
    /// The time, written as for `/events`. A day means its end.
    at: String,
}

/// A user's record at some time.
#[derive(Serialize, JsonSchema)]
pub(crate) struct PastUser {
    /// The values as JSON text, as in an event's changes. An absent field was empty. A truncated value ends with `…`.
    fields: BTreeMap<String, String>,
}

pub(crate) async fn user(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
    ReadOptions { stale }: ReadOptions,
    QueryParams(UserQuery { at }): QueryParams<UserQuery>,
) -> Result<JsonResponse<PastUser>, ErrorResponse> {
    let (index, fields) = service.past_user(&caller, &username, time("at", Some(at), parse_until)?, stale).await?;
    Ok(JsonResponse::at(index, PastUser { fields }))
}
