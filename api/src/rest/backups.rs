//! The REST handlers for `/backup`, which stream the file that `flotilla backup restore` reads.

use std::borrow::Cow;
use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde_json::Value;

use super::ErrorResponse;
use super::document::{Operation, OperationPart};
use super::extract::{JsonBody, QueryParams};
use super::reply::LOG_INDEX;
use crate::backup::seal::BackupKey;
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::request::download::Download;
use crate::service::{Caller, Service};

const MEDIA_TYPE: &str = "application/octet-stream";

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct BackupQuery {
    /// Includes the history. `flotilla backup inspect` and the node's log name the ranges that no node had.
    with_history: bool,
}

pub(super) async fn save(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(query): QueryParams<BackupQuery>,
) -> Result<BackupResponse, ErrorResponse> {
    Ok(BackupResponse(service.backup_file(&caller, query.with_history, None).await?))
}

/// A request for an encrypted backup.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct BackupInput {
    /// The key, as 64 hexadecimal digits. The node does not store it.
    key: String,
}

impl FromJsonBody for BackupInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

// The node encrypts this backup, so it sees the operator's key. `flotilla backup save` encrypts on the client instead.
pub(super) async fn save_sealed(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(query): QueryParams<BackupQuery>,
    JsonBody(body): JsonBody<BackupInput>,
) -> Result<BackupResponse, ErrorResponse> {
    let key = BackupKey::parse(&body.key).map_err(|why| ApiError::field("key", why))?;
    Ok(BackupResponse(service.backup_file(&caller, query.with_history, Some(key)).await?))
}

/// Builds a response that streams `download`, and is aborted if that fails.
pub(super) fn download_response(download: Download, media_type: &'static str) -> Response {
    let headers = [(header::CONTENT_TYPE, media_type), (header::CACHE_CONTROL, "no-store")];
    (headers, [(LOG_INDEX, download.log_index.to_string())], Body::from_stream(download.chunks)).into_response()
}

/// A streamed backup.
pub(super) struct BackupResponse(Download);

impl IntoResponse for BackupResponse {
    fn into_response(self) -> Response {
        download_response(self.0, MEDIA_TYPE)
    }
}

impl JsonSchema for BackupResponse {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Backup".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "binary"})
    }
}

impl OperationPart for BackupResponse {
    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<Self>(200, MEDIA_TYPE);
    }
}
