//! `/logins`: the refused logins and banned addresses of all nodes.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;

use super::extract::QueryParams;
use super::reply::{JsonResponse, Message, ReadOptions, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::service::activity::logins::LoginFilter;
use crate::service::{Caller, Service};

const MAX_LIMIT: usize = 1_000;

#[derive(Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct RefusedQuery {
    /// Only logins of this user.
    username: String,
    /// Only from this address or range (ADDRESS/BITS).
    address: String,
    /// Only logins at or after this time, in milliseconds since 1970.
    since: u64,
    /// The maximum number of entries to return, at most 1000.
    limit: usize,
}

impl Default for RefusedQuery {
    fn default() -> Self {
        RefusedQuery { username: String::new(), address: String::new(), since: 0, limit: 100 }
    }
}

pub(super) async fn refused(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(query): QueryParams<RefusedQuery>,
    ReadOptions { stale }: ReadOptions,
) -> Result<JsonResponse<v1::ListRefusedLoginsResponse>, ErrorResponse> {
    let RefusedQuery { username, address, since, limit } = query;
    if !(1..=MAX_LIMIT).contains(&limit) {
        return Err(ApiError::field("limit", format_args!("{limit} is not between 1 and {MAX_LIMIT}")).into());
    }
    let report = service.refused_logins(&caller, &LoginFilter { username, address, since }, stale).await?;
    Ok(JsonResponse::at(service.applied_index(), report.into_message(limit)))
}

pub(super) async fn held(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    ReadOptions { stale }: ReadOptions,
) -> Result<JsonResponse<v1::ListHeldAddressesResponse>, ErrorResponse> {
    let report = service.banned_addresses(&caller, stale).await?;
    Ok(JsonResponse::at(service.applied_index(), report.into_message()))
}

pub(super) async fn release(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(address): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let changed = service.release_address(&caller, id_header.request_id, &address).await?;
    Ok(done(&changed, "Address released"))
}
