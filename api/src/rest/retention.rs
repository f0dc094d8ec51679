//! The REST handlers that start, preview and report a user's retention runs.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;

use super::extract::QueryParams;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::service::activity::rule_status::retention_run;
use crate::service::{Caller, Service};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct TrialRule {
    /// Tries a rule for this folder without storing it.
    path: String,
    /// The hours of that rule.
    hours: u32,
    /// Whether that rule also removes empty folders.
    delete_empty_dirs: bool,
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
) -> Result<JsonResponse<v1::GetRetentionRunResponse>, ErrorResponse> {
    let (state, user) = service.user(&caller, &username, false).await?;
    let run = retention_run(&state, &user);
    Ok(JsonResponse::at(run.log_index, run))
}

pub(super) async fn start(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    Ok(done(&service.start_retention(&caller, id_header.request_id, &username).await?, "Run started"))
}

pub(super) async fn preview(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
    QueryParams(TrialRule { path, hours, delete_empty_dirs }): QueryParams<TrialRule>,
) -> Result<JsonResponse<v1::PreviewRetentionRunResponse>, ErrorResponse> {
    let request = v1::PreviewRetentionRunRequest { username, path, hours, delete_empty_dirs };
    let preview = service.preview_retention(&caller, &request).await?;
    Ok(JsonResponse::at(preview.log_index, preview))
}
