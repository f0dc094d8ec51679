//! The REST handlers for the names by which people sign on as users.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::extract::{JsonBody, Page};
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::records::bindings::BindingChange;
use crate::service::{Caller, Service};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct BindingInput {
    /// The person's value of `name_claim`. Its ASCII case does not matter.
    name: String,
    /// Frees a binding that has this name already. Otherwise such a binding stays as it is.
    #[serde(default)]
    again: bool,
}

impl FromJsonBody for BindingInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    page: Page,
) -> Result<JsonResponse<Vec<v1::Binding>>, ErrorResponse> {
    let (state, bindings) = service.bindings(&caller, page.parts()).await?;
    Ok(JsonResponse::at(state.applied_index(), bindings))
}

pub(super) async fn set(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(username): Path<String>,
    JsonBody(input): JsonBody<BindingInput>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let change = BindingChange::Bind { name: &input.name, again: input.again };
    Ok(done(&service.set_binding(&caller, id.request_id, &username, change).await?, "User bound"))
}

pub(super) async fn remove(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(username): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.set_binding(&caller, id.request_id, &username, BindingChange::Remove).await?, "Binding removed"))
}
