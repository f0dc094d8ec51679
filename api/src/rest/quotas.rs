//! The REST handlers for `/quotas`, which report storage usage and manage the scans that recount it.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::User;
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Serialize;

use super::extract::QueryParams;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, ReadOptions, RequestIdHeader};
use crate::error::{ApiError, Code};
use crate::service::{Caller, Service};

pub(super) async fn scan(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
    QueryParams(how): QueryParams<How>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    let changed = service.request_scan(&caller, id_header.request_id, &username, how.is_forced()?).await?;
    Ok(done(&changed, "Scan started"))
}

pub(super) async fn scan_folder(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(name): Path<String>,
    QueryParams(how): QueryParams<How>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    let changed = service.request_folder_scan(&caller, id_header.request_id, &name, how.is_forced()?).await?;
    Ok(done(&changed, "Scan started"))
}

#[derive(serde::Deserialize, JsonSchema)]
pub(super) struct How {
    /// 1 starts the scan even if a node that lost its lease may still be writing files.
    #[schemars(extend("enum" = ["0", "1", "false", "true"]))]
    force: Option<String>,
}

impl How {
    fn is_forced(&self) -> Result<bool, ApiError> {
        match self.force.as_deref() {
            None | Some("0" | "false") => Ok(false),
            Some("1" | "true") => Ok(true),
            Some(_) => Err(ApiError::field("force", "0 or 1 is expected")),
        }
    }
}

/// Always refuses SFTPGo's request to overwrite a user's quota usage. The cluster counts usage itself, and a wrong
/// value would defeat the quota.
pub(super) async fn usage(Extension(_caller): Extension<Caller>) -> Result<JsonResponse<Message>, ErrorResponse> {
    let text = "usage is counted by the cluster and cannot be set: ask for a scan instead";
    Err(ApiError::new(Code::Unsupported, text).into())
}

/// A scan of a user's quota.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Scan")]
pub(super) struct ScanShown {
    username: String,
    /// When the scan was requested or, once running, when it started. Milliseconds since 1970.
    start_time: u64,
    #[schemars(extend("enum" = ["waiting", "running"]))]
    state: &'static str,
    /// The condition that the scan is waiting for, if any.
    waits_for: String,
}

pub(super) async fn scans(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<Vec<ScanShown>>, ErrorResponse> {
    let (state, users) = service.scans(&caller).await?;
    let row = |user: &Arc<User>| {
        let quota = service.quota_message(&state, user);
        let (state, start_time) = match quota.scanning {
            true => ("running", quota.scan_started_at),
            false => ("waiting", quota.scan_wanted_at),
        };
        ScanShown { username: quota.username, start_time, state, waits_for: quota.scan_waits_for }
    };
    Ok(JsonResponse::at(state.applied_index(), users.iter().map(row).collect()))
}

/// A scan of a folder's quota.
#[derive(Serialize, JsonSchema)]
pub(super) struct FolderScan {
    name: String,
    /// When the scan was requested or, once running, when it started. Milliseconds since 1970.
    start_time: u64,
    #[schemars(extend("enum" = ["waiting", "running"]))]
    state: &'static str,
    /// The condition that the scan is waiting for, if any.
    waits_for: String,
}

pub(super) async fn folder_scans(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<Vec<FolderScan>>, ErrorResponse> {
    let (log_index, scans) = service.folder_scans(&caller).await?;
    let row = |v1::FolderScan { name, start_time, running, waits_for }| FolderScan {
        name,
        start_time,
        state: if running { "running" } else { "waiting" },
        waits_for,
    };
    Ok(JsonResponse::at(log_index, scans.into_iter().map(row).collect()))
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    Path(username): Path<String>,
) -> Result<JsonResponse<v1::Quota>, ErrorResponse> {
    let (state, user, _) = service.quota(&caller, &username, read_options.stale).await?;
    Ok(JsonResponse::at(state.applied_index(), service.quota_message(&state, &user)))
}
