//! The REST handlers that rewrite a storage's lost marker file, and that allow removals after a restore.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use schemars::JsonSchema;
use serde::Deserialize;

use super::ErrorResponse;
use super::extract::QueryParams;
use super::reply::{JsonResponse, Message};
use crate::service::{Caller, Service};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct RestoreQuery {
    /// Restores the marker even if no home in the storage has a readable file.
    force: bool,
}

pub(super) async fn restore_marker(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    QueryParams(query): QueryParams<RestoreQuery>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    service.restore_marker(&caller, &name, query.force).await?;
    Ok(JsonResponse::at(service.applied_index(), Message::new("Marker restored")))
}

pub(super) async fn allow_removals(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    service.allow_removals(&caller).await?;
    Ok(JsonResponse::at(service.applied_index(), Message::new("Removals allowed")))
}
