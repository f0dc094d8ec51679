//! The REST handlers for `/links`, which list and revoke a user's links.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;

use super::extract::Page;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::service::{Caller, Service};

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
) -> Result<JsonResponse<Vec<v1::Link>>, ErrorResponse> {
    let (state, links) = service.links(&caller, &username).await?;
    Ok(JsonResponse::at(state.applied_index(), links))
}

pub(super) async fn list_all(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    page: Page,
) -> Result<JsonResponse<Vec<v1::Link>>, ErrorResponse> {
    let (state, links) = service.all_links(&caller, page.parts()).await?;
    Ok(JsonResponse::at(state.applied_index(), links))
}

pub(super) async fn revoke(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path((username, id)): Path<(String, String)>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.revoke_link(&caller, id_header.request_id, &username, &id).await?, "Link revoked"))
}
