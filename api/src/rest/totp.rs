//! The REST handlers that set and remove secrets for one-time codes.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::extract::JsonBody;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::{Caller, Service};

/// A user's new secret for one-time codes.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct UserTotp {
    /// The base32 text of 10 to 64 random bytes.
    secret: String,
    /// `SSH`, `FTP` or both. The default is both.
    #[serde(default)]
    protocols: Vec<String>,
}

/// An admin's new secret for one-time codes.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct AdminTotp {
    /// The base32 text of 10 to 64 random bytes.
    secret: String,
}

/// A request to turn the caller's one-time codes on or off.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OwnTotp {
    current_password: String,
    /// The base32 text of 10 to 64 random bytes. Empty turns the codes off.
    secret: String,
    /// A code of the new secret, or of the stored one to turn the codes off.
    code: String,
}

impl FromJsonBody for UserTotp {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

impl FromJsonBody for AdminTotp {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

impl FromJsonBody for OwnTotp {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn set_user(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(name): Path<String>,
    JsonBody(body): JsonBody<UserTotp>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let changed = service.set_user_totp(&caller, id.request_id, &name, Some(&body.secret), body.protocols).await?;
    Ok(done(&changed, "Secret set"))
}

pub(super) async fn remove_user(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(name): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.set_user_totp(&caller, id.request_id, &name, None, Vec::new()).await?, "Secret removed"))
}

pub(super) async fn set_admin(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(name): Path<String>,
    JsonBody(body): JsonBody<AdminTotp>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.set_admin_totp(&caller, id.request_id, &name, Some(&body.secret)).await?, "Secret set"))
}

pub(super) async fn remove_admin(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(name): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.set_admin_totp(&caller, id.request_id, &name, None).await?, "Secret removed"))
}

pub(super) async fn set_own(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    JsonBody(body): JsonBody<OwnTotp>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let changed = service.set_own_totp(&caller, id.request_id, body.current_password, &body.secret, &body.code).await?;
    Ok(done(&changed, if body.secret.is_empty() { "Secret removed" } else { "Secret set" }))
}
