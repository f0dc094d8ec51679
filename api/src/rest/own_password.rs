//! The REST handler for `/admin/changepwd`, which changes the caller's own password.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::extract::JsonBody;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::{Caller, Service};

/// A request to change the caller's password. Both passwords are plain text.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PasswordChange {
    current_password: String,
    new_password: String,
}

impl FromJsonBody for PasswordChange {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn change(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(body): JsonBody<PasswordChange>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let PasswordChange { current_password, new_password } = body;
    let changed = service.change_own_password(&caller, id_header.request_id, current_password, new_password).await?;
    Ok(done(&changed, "Password updated"))
}
