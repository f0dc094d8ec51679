//! The REST handlers that preview a change of a user and check a user's access.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use schemars::JsonSchema;
use serde::Serialize;

use super::ErrorResponse;
use super::extract::{JsonBody, QueryParams};
use super::json::UserBody;
use super::reply::JsonResponse;
use super::retention::RetentionPreview;
use crate::WithSecret;
use crate::service::dry_run::{AccessAnswer, AccessQuestion};
use crate::service::{Caller, Service};

/// What a change of a user would do to its sessions and files.
#[derive(Serialize, JsonSchema)]
pub(super) struct UpdatePreview {
    open_sessions: usize,
    /// The number of open sessions that would end.
    ending_sessions: usize,
    /// The first 500 sessions that would end.
    session_ids: Vec<String>,
    /// What a retention run would remove afterwards. It is absent if the change does not concern that.
    #[serde(skip_serializing_if = "Option::is_none")]
    retention: Option<RetentionPreview>,
    /// Warnings about the change, such as a dropped exemption from retention.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(super) async fn preview(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
    JsonBody(body): JsonBody<UserBody>,
) -> Result<JsonResponse<UpdatePreview>, ErrorResponse> {
    let (username, WithSecret { record, sealed }, omitted) =
        super::users::replacement(&service, &username, body).await?;
    let patch = WithSecret { record: omitted.patch(&service.local_state(), &username, record), sealed };
    let preview = service.preview_update(&caller, username, None, patch).await?;
    let shown = UpdatePreview {
        open_sessions: preview.open_sessions,
        ending_sessions: preview.ending_sessions,
        session_ids: preview.session_ids.iter().map(ToString::to_string).collect(),
        retention: preview.retention.map(RetentionPreview::from),
        warnings: preview.warnings,
    };
    Ok(JsonResponse::at(preview.log_index, shown))
}

pub(super) async fn access(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
    QueryParams(question): QueryParams<AccessQuestion>,
) -> Result<JsonResponse<AccessAnswer>, ErrorResponse> {
    let answer = service.check_access(&caller, &username, &question).await?;
    Ok(JsonResponse::at(answer.log_index, answer))
}
