//! The REST handlers for `/uploads`, which list and remove interrupted uploads.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extract::{Page, QueryParams};
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::service::{Caller, Service};

/// An upload that has data to resume from. In a list, `after` takes `USERNAME/ID`.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Upload")]
pub(super) struct UploadShown {
    username: String,
    id: String,
    /// The file name without its folder, escaped as in events.
    name: String,
    /// The bytes from which a client can resume.
    kept_size: u64,
    /// Whether a session may still write the upload. It cannot be removed meanwhile.
    in_use: bool,
    /// Milliseconds since 1970.
    modified_at: u64,
}

impl From<v1::Upload> for UploadShown {
    fn from(v1::Upload { username, id, name, kept_size, in_use, modified_at }: v1::Upload) -> Self {
        UploadShown { username, id, name, kept_size, in_use, modified_at }
    }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Filter {
    /// Only this user's uploads.
    username: Option<String>,
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    page: Page,
    QueryParams(Filter { username }): QueryParams<Filter>,
) -> Result<JsonResponse<Vec<UploadShown>>, ErrorResponse> {
    let (state, uploads) = service.uploads(&caller, username.as_deref(), page.parts()).await?;
    Ok(JsonResponse::at(state.applied_index(), uploads.into_iter().map(UploadShown::from).collect()))
}

pub(super) async fn remove(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path((username, id)): Path<(String, String)>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.remove_upload(&caller, id_header.request_id, &username, id).await?, "Upload removed"))
}
