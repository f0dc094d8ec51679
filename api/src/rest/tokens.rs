//! `/token`, `/logout`, `/apikeys`. Over REST, the server generates each secret, returns it once and stores its hash.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_auth::name;
use flotilla_cluster::new_request_id;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::document::{Operation, OperationPart};
use super::extract::{JsonBody, Page};
use super::reply::{JsonResponse, Message, done};
use super::{ChangeHeaders, ErrorResponse, ReadOptions, RequestIdHeader};
use crate::error::{ApiError, Code};
use crate::human::date::rfc3339;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::json::known;
use crate::service::callers::api_keys::{ApiKeyInput, ApiKeyView, key_id};
use crate::service::callers::tokens::new_secret;
use crate::service::{AppliedChange, Caller, Service};

/// Builds the error for a retried request whose first attempt generated a secret. `what` names the secret.
pub(super) fn not_shown_again(changed: &AppliedChange, what: &str) -> ErrorResponse {
    let text = format!("{what} was made by this request before: it is not shown again");
    changed.error_after(ApiError::new(Code::AlreadyExists, text)).into()
}

/// A token issued in exchange for an admin's password.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Token")]
pub(super) struct TokenMade {
    access_token: String,
    /// When the token expires, in RFC 3339 format.
    expires_at: String,
}

/// The response of `GET /token`. This wrapper marks the route as password-authenticated in the OpenAPI document.
pub(super) struct TokenResponse(JsonResponse<TokenMade>);

impl axum::response::IntoResponse for TokenResponse {
    fn into_response(self) -> axum::response::Response {
        self.0.into_response()
    }
}

impl OperationPart for TokenResponse {
    fn describe(operation: &mut Operation<'_>) {
        operation.by_password();
        <JsonResponse<TokenMade>>::describe(operation);
    }
}

pub(super) async fn token(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
) -> Result<TokenResponse, ErrorResponse> {
    let access_token = new_secret();
    let hash = Sha256::digest(access_token.as_bytes());
    let (changed, expires_at) = service.log_in(&caller, id_header.request_id, &hash).await?;
    let made = TokenMade { access_token, expires_at: rfc3339(expires_at) };
    Ok(TokenResponse(JsonResponse::of(&changed, made).no_store()))
}

pub(super) async fn logout(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let changed = service.log_out(&caller, id_header.request_id).await?;
    Ok(done(&changed, "Your token has been invalidated"))
}

const OUTPUT_ONLY: [&str; 6] = ["id", "key", "created_at", "updated_at", "last_use_at", "revision"];
const UNSUPPORTED: [&str; 1] = ["user"];

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "ApiKeyInput", transform = fields)]
pub(super) struct KeyBody {
    name: String,
    /// Must be 1 (admin). User keys are not supported.
    scope: u32,
    /// When the key expires, in milliseconds since 1970. 0 means never.
    expires_at: u64,
    description: String,
    /// The admin that the key acts for. If empty, each request names an admin, who must allow API keys.
    admin: String,
}

impl Default for KeyBody {
    fn default() -> Self {
        let (name, description, admin) = Default::default();
        KeyBody { name, scope: 1, expires_at: 0, description, admin }
    }
}

fn fields(schema: &mut Schema) {
    known::add_ignored_fields(schema, &OUTPUT_ONLY, &UNSUPPORTED);
}

impl FromJsonBody for KeyBody {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        let body: KeyBody = deserialize_body(known::strip_of(body, &OUTPUT_ONLY, &UNSUPPORTED, &[])?)?;
        if body.scope != 1 {
            return Err(ApiError::field("scope", "only 1 (admin) is served in this version"));
        }
        Ok(body)
    }
}

impl From<KeyBody> for ApiKeyInput {
    fn from(body: KeyBody) -> ApiKeyInput {
        let KeyBody { name: label, expires_at, description, admin, .. } = body;
        ApiKeyInput { label, description, admin, expires_at }
    }
}

/// An API key, without its secret.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ApiKey")]
pub(super) struct KeyShown {
    id: String,
    name: String,
    /// Always 1, which means that the key acts for an admin.
    scope: u8,
    created_at: u64,
    updated_at: u64,
    /// Not tracked. Always 0.
    last_use_at: u64,
    expires_at: u64,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    admin: String,
    /// The log index of the last change. It is also the ETag.
    revision: u64,
}

impl KeyShown {
    fn of(view: &ApiKeyView) -> KeyShown {
        KeyShown {
            id: view.id.clone(),
            name: view.input.label.clone(),
            scope: 1,
            created_at: view.created_at,
            updated_at: view.updated_at,
            last_use_at: 0,
            expires_at: view.input.expires_at,
            description: view.input.description.clone(),
            admin: view.input.admin.clone(),
            revision: view.revision,
        }
    }
}

/// A new API key, shown once.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ApiKeyMade")]
pub(super) struct KeyMade {
    message: String,
    /// The secret to send in the X-SFTPGO-API-KEY header, in the form ID.KEY.
    key: String,
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    page: Page,
) -> Result<JsonResponse<Vec<KeyShown>>, ErrorResponse> {
    let (state, keys) = service.api_keys(&caller, page.parts(), read_options.stale).await?;
    Ok(JsonResponse::at(state.applied_index(), keys.iter().map(KeyShown::of).collect()))
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    Path(id): Path<String>,
) -> Result<JsonResponse<KeyShown>, ErrorResponse> {
    let (state, key) = service.api_key(&caller, &id, read_options.stale).await?;
    Ok(JsonResponse::at(state.applied_index(), KeyShown::of(&key)).revision(key.revision))
}

/// Creates an API key.
pub(super) async fn create(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(body): JsonBody<KeyBody>,
) -> Result<JsonResponse<KeyMade, 201>, ErrorResponse> {
    let request = id_header.request_id.unwrap_or_else(new_request_id);
    let id = key_id(request)?;
    let key = new_secret();
    let hash: [u8; 32] = Sha256::digest(key.as_bytes()).into();
    let changed = service.create_api_key(&caller, Some(request), id.clone(), &hash, body.into()).await?;
    if service.local_state().token_by_hash(&hash).is_none() {
        return Err(not_shown_again(&changed, &format!("API key {id}")));
    }
    let message = format!("API key created. This is the only time it is shown.{}", service.full_access_warning(&id));
    let answer = JsonResponse::of(&changed, KeyMade { message, key: format!("{id}.{key}") }).no_store();
    Ok(answer.header("location", &format!("/api/v2/apikeys/{id}")).header("x-object-id", id.as_str()))
}

pub(super) async fn replace(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    change_headers: ChangeHeaders,
    Path(id): Path<String>,
    JsonBody(body): JsonBody<KeyBody>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let id = name::record_name(&id).map_err(ApiError::from)?;
    let changed = service
        .update_api_key(&caller, change_headers.request_id, id, change_headers.expected_revision, body.into())
        .await?;
    Ok(done(&changed, "API key updated").revision(changed.index))
}

pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    change_headers: ChangeHeaders,
    Path(id): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let id = name::record_name(&id).map_err(ApiError::from)?;
    let changed =
        service.delete_api_key(&caller, change_headers.request_id, &id, change_headers.expected_revision).await?;
    Ok(done(&changed, "API key deleted"))
}
