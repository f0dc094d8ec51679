//! The REST handlers for `/tokens`, which list, create and revoke bearer tokens by name.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use flotilla_proto::convert;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::extract::JsonBody;
use super::reply::{JsonResponse, Message, done, location};
use super::tokens::not_shown_again;
use super::{ChangeHeaders, ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::callers::tokens::new_secret;
use crate::service::{Caller, Service};

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<Vec<v1::Token>>, ErrorResponse> {
    let (state, tokens) = service.list_tokens(&caller).await?;
    Ok(JsonResponse::at(state.applied_index(), tokens.iter().map(|token| convert::token(token)).collect()))
}

/// A request to create a token.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NamedTokenInput {
    name: String,
    /// The admin permissions of the token. `*` grants all.
    permissions: Vec<String>,
    /// When the token expires, in milliseconds since 1970. The default, 0, means never.
    expires_at: Option<u64>,
}

impl FromJsonBody for NamedTokenInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

/// A new token, shown once.
#[derive(Serialize, JsonSchema)]
pub(super) struct NamedTokenMade {
    /// The secret to send as `Authorization: Bearer`.
    token: String,
}

pub(super) async fn create(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(body): JsonBody<NamedTokenInput>,
) -> Result<JsonResponse<NamedTokenMade, 201>, ErrorResponse> {
    let (name, expires_at) = (body.name, body.expires_at.unwrap_or_default());
    let token = new_secret();
    let hash: [u8; 32] = Sha256::digest(&token).into();
    let changed =
        service.create_token(&caller, id_header.request_id, name.clone(), &hash, body.permissions, expires_at).await?;
    if service.local_state().token_by_hash(&hash).is_none() {
        return Err(not_shown_again(&changed, &format!("token {name}")));
    }
    Ok(JsonResponse::of(&changed, NamedTokenMade { token }).no_store().header("location", &location("tokens", &name)))
}

pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    change_headers: ChangeHeaders,
    Path(name): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let ChangeHeaders { request_id, expected_revision } = change_headers;
    Ok(done(&service.delete_token(&caller, request_id, name, expected_revision).await?, "Token deleted"))
}
