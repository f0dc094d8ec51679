//! The REST handlers that preview a change of a user and check a user's access.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;

use super::ErrorResponse;
use super::extract::{JsonBody, QueryParams};
use super::json::UserBody;
use super::reply::JsonResponse;
use crate::WithSecret;
use crate::service::dry_run::{AccessAnswer, AccessQuestion};
use crate::service::{Caller, Service};

pub(super) async fn preview(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
    JsonBody(body): JsonBody<UserBody>,
) -> Result<JsonResponse<v1::UpdatePreview>, ErrorResponse> {
    let (username, WithSecret { record, sealed }, omitted) =
        super::users::replacement(&service, &username, body).await?;
    let patch = WithSecret { record: omitted.patch(&service.local_state(), &username, record), sealed };
    let preview = service.preview_update(&caller, username, None, patch).await?;
    Ok(JsonResponse::at(preview.log_index, preview.into()))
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
