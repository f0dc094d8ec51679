//! The REST handlers that start, preview and report a user's retention runs.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extract::QueryParams;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::service::rule_status::retention_run;
use crate::service::{Caller, Service};

/// A run, with what it has removed. Times are milliseconds since 1970, or 0.
#[derive(Serialize, JsonSchema)]
pub(super) struct RetentionRun {
    #[schemars(extend("enum" = ["none", "waiting", "running", "finished", "failed"]))]
    state: String,
    /// The node that last worked on the run, or 0.
    node: u64,
    started_at: u64,
    finished_at: u64,
    files: u64,
    size: u64,
    folders: u64,
    /// The first problem of a failed run.
    error: String,
}

/// What a run would remove now.
#[derive(Serialize, JsonSchema)]
pub(super) struct RetentionPreview {
    /// The first 1000 files.
    expired: Vec<ExpiredFile>,
    files: u64,
    size: u64,
    folders: u64,
    /// The first 100 folders that the rules do not enter, each with its reason.
    skipped: Vec<String>,
    /// The first problem. If it is set, the totals may be too low.
    error: String,
}

/// A file that is older than its rule allows.
#[derive(Serialize, JsonSchema)]
struct ExpiredFile {
    /// The path as the user sees it, escaped as in events.
    path: String,
    size: u64,
    /// Milliseconds since 1970.
    changed_at: u64,
}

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
) -> Result<JsonResponse<RetentionRun>, ErrorResponse> {
    let (state, user) = service.user(&caller, &username, false).await?;
    let v1::GetRetentionRunResponse { state, node, started_at, finished_at, files, size, folders, error, log_index } =
        retention_run(&state, &user);
    Ok(JsonResponse::at(log_index, RetentionRun { state, node, started_at, finished_at, files, size, folders, error }))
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
) -> Result<JsonResponse<RetentionPreview>, ErrorResponse> {
    let request = v1::PreviewRetentionRunRequest { username, path, hours, delete_empty_dirs };
    let preview = service.preview_retention(&caller, &request).await?;
    Ok(JsonResponse::at(preview.log_index, RetentionPreview::from(preview)))
}

impl From<v1::PreviewRetentionRunResponse> for RetentionPreview {
    fn from(preview: v1::PreviewRetentionRunResponse) -> Self {
        let v1::PreviewRetentionRunResponse { expired, files, size, folders, skipped, error, .. } = preview;
        let file = |v1::ExpiredFile { path, size, changed_at }| ExpiredFile { path, size, changed_at };
        RetentionPreview { expired: expired.into_iter().map(file).collect(), files, size, folders, skipped, error }
    }
}
