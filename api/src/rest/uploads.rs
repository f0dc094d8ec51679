//! The REST handlers for `/uploads`, which list and remove interrupted uploads.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;

use super::extract::{Page, QueryParams};
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::service::{Caller, Service};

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
) -> Result<JsonResponse<Vec<v1::Upload>>, ErrorResponse> {
    let (state, uploads) = service.uploads(&caller, username.as_deref(), page.parts()).await?;
    Ok(JsonResponse::at(state.applied_index(), uploads))
}

pub(super) async fn remove(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path((username, id)): Path<(String, String)>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.remove_upload(&caller, id_header.request_id, &username, id).await?, "Upload removed"))
}
