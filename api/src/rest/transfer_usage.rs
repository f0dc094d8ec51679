//! The REST handlers that read and set the counters of a user's transfer quota.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::{Transferred, WallTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::extract::{JsonBody, QueryParams};
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::{Caller, Service};

/// The bytes that count against a user's transfer quota.
#[derive(Serialize, JsonSchema)]
pub(super) struct TransferUsage {
    used_upload_data_transfer: u64,
    used_download_data_transfer: u64,
}

/// New values for the counters, in bytes. The default is 0.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct TransferUsageChange {
    used_upload_data_transfer: u64,
    used_download_data_transfer: u64,
}

impl FromJsonBody for TransferUsageChange {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Mode {
    /// `reset` (the default) replaces the counters, and `add` adds to them.
    #[schemars(extend("enum" = ["reset", "add"]))]
    mode: Option<String>,
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
) -> Result<JsonResponse<TransferUsage>, ErrorResponse> {
    let (state, user) = service.user(&caller, &username, false).await?;
    let used = state.transferred(&user, WallTime(wall_ms()));
    let usage = TransferUsage { used_upload_data_transfer: used.upload, used_download_data_transfer: used.download };
    Ok(JsonResponse::at(state.applied_index(), usage))
}

pub(super) async fn set(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
    QueryParams(Mode { mode }): QueryParams<Mode>,
    JsonBody(body): JsonBody<TransferUsageChange>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let adds = match mode.as_deref() {
        None | Some("reset") => false,
        Some("add") => true,
        Some(_) => return Err(ApiError::field("mode", "reset or add is expected").into()),
    };
    let bytes = Transferred { upload: body.used_upload_data_transfer, download: body.used_download_data_transfer };
    let changed = service.set_transfer_usage(&caller, id_header.request_id, &username, bytes, adds).await?;
    Ok(done(&changed, "Quota updated"))
}
