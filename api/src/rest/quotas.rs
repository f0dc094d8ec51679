//! The REST handlers for `/quotas/users`, which request and list scans that recount a user's storage usage.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::User;
use schemars::JsonSchema;
use serde::Serialize;

use super::extract::QueryParams;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::{ApiError, Code};
use crate::service::{Caller, Service};

pub(super) async fn scan(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
    QueryParams(how): QueryParams<How>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    let force = match how.force.as_deref() {
        None | Some("0" | "false") => false,
        Some("1" | "true") => true,
        Some(_) => return Err(ApiError::field("force", "0 or 1 is expected").into()),
    };
    let changed = service.request_scan(&caller, id_header.request_id, &username, force).await?;
    Ok(done(&changed, "Scan started"))
}

#[derive(serde::Deserialize, JsonSchema)]
pub(super) struct How {
    /// 1 starts the scan even if a node that lost its lease may still be writing files.
    #[schemars(extend("enum" = ["0", "1", "false", "true"]))]
    force: Option<String>,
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
