//! `/defender/hosts`: the temporary bans of SFTP and FTP clients, in SFTPGo's form.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::Cidr;
use schemars::JsonSchema;
use serde::Serialize;

use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, ReadOptions, RequestIdHeader};
use crate::error::ApiError;
use crate::service::activity::logins::SFTP_DOOR;
use crate::service::{Caller, Service};

// SFTPGo also lists hosts that are not banned yet, with a `score`. This route lists only bans, and has no score.
/// A temporarily banned client.
#[derive(Serialize, JsonSchema)]
pub(super) struct DefenderHost {
    /// The text of `ip` in hexadecimal.
    id: String,
    /// The address. For IPv6 it is the first address of the banned /64.
    ip: String,
    /// The end of the ban, as RFC 3339.
    ban_time: String,
}

/// Returns each banned client once, with its longest ban.
async fn hosts(service: &Service, caller: &Caller, stale: bool) -> Result<Vec<DefenderHost>, ApiError> {
    let (bans, mut seen) = (service.banned_addresses(caller, stale).await?.rows, BTreeSet::new());
    let bans =
        bans.iter().map(|(_, held)| held).filter(|held| held.door == SFTP_DOOR && seen.insert(held.source.clone()));
    Ok(Vec::from_iter(bans.map(|held| {
        let ip = held.source.trim_end_matches("/64").to_owned();
        DefenderHost { id: hex::encode(&ip), ip, ban_time: crate::human::date::rfc3339(held.until) }
    })))
}

fn ip_of(id: &str) -> Result<String, ApiError> {
    let address = hex::decode(id).ok().and_then(|text| String::from_utf8(text).ok()?.parse::<IpAddr>().ok());
    let address = address.ok_or_else(|| ApiError::field("id", "it is not the text of an address in hexadecimal"))?;
    Ok(Cidr::source_of(address).to_string())
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    ReadOptions { stale }: ReadOptions,
) -> Result<JsonResponse<Vec<DefenderHost>>, ErrorResponse> {
    let hosts = hosts(&service, &caller, stale).await?;
    Ok(JsonResponse::at(service.applied_index(), hosts))
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    ReadOptions { stale }: ReadOptions,
) -> Result<JsonResponse<DefenderHost>, ErrorResponse> {
    let ip = ip_of(&id)?;
    let host = hosts(&service, &caller, stale).await?.into_iter().find(|host| host.ip == ip);
    let host = host.ok_or_else(|| ApiError::not_found(format!("{ip} is not banned")))?;
    Ok(JsonResponse::at(service.applied_index(), host))
}

pub(super) async fn release(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(id): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.release_address(&caller, id_header.request_id, &ip_of(&id)?).await?, "OK"))
}
