//! `/logins`: the refused logins and banned addresses of all nodes.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extract::QueryParams;
use super::reply::{JsonResponse, Message, ReadOptions, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::service::logins::{LoginFilter, numbers};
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

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "RefusedLogins")]
pub(super) struct RefusedShown {
    /// The refused logins, newest first.
    logins: Vec<RefusedLogin>,
    /// The number of matches before `limit` is applied.
    total: usize,
    /// Nodes that did not respond in time. Their entries are missing.
    unanswered_nodes: Vec<u64>,
}

/// Refused login attempts with the same address, user name, protocol, method, cause and node.
#[derive(Serialize, JsonSchema)]
struct RefusedLogin {
    /// The time of the last attempt, in milliseconds since 1970.
    refused_at: u64,
    times: u64,
    node: u64,
    /// The name that the client sent, truncated to 255 characters. Empty if it sent none.
    username: String,
    address: String,
    /// `SFTP` or `FTP`.
    protocol: String,
    /// `password` or `publickey`. Empty if the client was refused before it tried a method.
    method: String,
    /// The version string that the client sent. Over FTP it begins with `FTP`.
    client: String,
    /// A machine-readable cause, such as `disabled`, `expired`, `address`, `method`, `unknown_user`, `wrong_credential`
    /// or `session_limit`.
    cause: String,
    /// A human-readable explanation.
    reason: String,
}

pub(super) async fn refused(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(query): QueryParams<RefusedQuery>,
    ReadOptions { stale }: ReadOptions,
) -> Result<JsonResponse<RefusedShown>, ErrorResponse> {
    let RefusedQuery { username, address, since, limit } = query;
    if !(1..=MAX_LIMIT).contains(&limit) {
        return Err(ApiError::field("limit", format_args!("{limit} is not between 1 and {MAX_LIMIT}")).into());
    }
    let report = service.refused_logins(&caller, &LoginFilter { username, address, since }, stale).await?;
    let total = report.rows.len();
    let logins = report.rows.into_iter().take(limit).map(|(node, login)| RefusedLogin {
        refused_at: login.at,
        protocol: login.protocol().into(),
        times: login.times,
        node: node.0,
        username: login.username,
        address: login.address.to_string(),
        method: login.method,
        client: login.client,
        cause: login.cause,
        reason: login.reason,
    });
    let shown = RefusedShown { logins: logins.collect(), total, unanswered_nodes: numbers(&report.unanswered) };
    Ok(JsonResponse::at(service.applied_index(), shown))
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "HeldAddresses")]
pub(super) struct HeldShown {
    /// The banned addresses, ordered by the end of the ban, latest first.
    addresses: Vec<HeldAddress>,
    /// Nodes that did not respond in time. Their entries are missing.
    unanswered_nodes: Vec<u64>,
}

/// An address that a node has temporarily banned from connecting or logging in.
#[derive(Serialize, JsonSchema)]
struct HeldAddress {
    /// An address, or the network of an IPv6 address (/64).
    address: String,
    node: u64,
    /// The service that the ban applies to: `admin`, or `sftp`, which includes FTP.
    door: String,
    /// When the ban ends, in milliseconds since 1970.
    ends_at: u64,
    /// A human-readable explanation.
    reason: String,
}

pub(super) async fn held(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    ReadOptions { stale }: ReadOptions,
) -> Result<JsonResponse<HeldShown>, ErrorResponse> {
    let report = service.banned_addresses(&caller, stale).await?;
    let addresses = report.rows.into_iter().map(|(node, held)| HeldAddress {
        address: held.source,
        node: node.0,
        door: held.door,
        ends_at: held.until,
        reason: held.reason,
    });
    let shown = HeldShown { addresses: addresses.collect(), unanswered_nodes: numbers(&report.unanswered) };
    Ok(JsonResponse::at(service.applied_index(), shown))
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
