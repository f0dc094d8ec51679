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

/// A user's limits and usage. Sizes are in bytes, and a limit of 0 means unlimited.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Quota")]
pub(super) struct QuotaShown {
    username: String,
    /// The counted folder. Users with the same folder share its usage.
    home_dir: String,
    quota_size: u64,
    quota_files: u64,
    used_size: u64,
    used_files: u64,
    /// The bytes reserved for nodes and not yet settled. They cover writes in progress and nodes that stopped.
    granted_size: u64,
    granted_files: u64,
    /// Whether the actual usage is unknown. No quota is granted until a scan completes.
    uncertain: bool,
    /// Whether a scan is pending, because the counted usage may be wrong.
    scan_wanted: bool,
    scanning: bool,
    /// When the pending scan was first requested, in milliseconds since 1970. 0 if there is none.
    scan_wanted_at: u64,
    /// When the running scan started, in milliseconds since 1970. 0 if there is none.
    scan_started_at: u64,
    /// The condition that the pending scan is waiting for, if any.
    scan_waits_for: String,
    /// Whether the pending scan skips waiting for processes of stopped nodes.
    scan_forced: bool,
    /// The log index of the last scan's result. 0 if the folder was never scanned.
    last_scan_index: u64,
}

impl From<v1::Quota> for QuotaShown {
    fn from(row: v1::Quota) -> Self {
        QuotaShown {
            username: row.username,
            home_dir: row.home_dir,
            quota_size: row.quota_size,
            quota_files: row.quota_files,
            used_size: row.used_size,
            used_files: row.used_files,
            granted_size: row.granted_size,
            granted_files: row.granted_files,
            uncertain: row.uncertain,
            scan_wanted: row.scan_wanted,
            scanning: row.scanning,
            scan_wanted_at: row.scan_wanted_at,
            scan_started_at: row.scan_started_at,
            scan_waits_for: row.scan_waits_for,
            scan_forced: row.scan_forced,
            last_scan_index: row.last_scan_index,
        }
    }
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    Path(username): Path<String>,
) -> Result<JsonResponse<QuotaShown>, ErrorResponse> {
    let (state, user, _) = service.quota(&caller, &username, read_options.stale).await?;
    Ok(JsonResponse::at(state.applied_index(), service.quota_message(&state, &user).into()))
}
