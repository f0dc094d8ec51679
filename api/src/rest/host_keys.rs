//! The REST handlers for `/hostkeys`, which list and change the SSH host keys that all nodes share.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::extract::JsonBody;
use super::reply::JsonResponse;
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::nodes::vault::{HostKeyView, ImportedHostKeys};
use crate::service::{Caller, Service};

fn shown(keys: Vec<HostKeyView>) -> Vec<v1::HostKey> {
    keys.into_iter().map(Into::into).collect()
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<Vec<v1::HostKey>>, ErrorResponse> {
    let (index, keys) = service.list_host_keys(&caller).await?;
    Ok(JsonResponse::at(index, shown(keys)))
}

pub(super) async fn rotate(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
) -> Result<JsonResponse<Vec<v1::HostKey>>, ErrorResponse> {
    let (changed, keys) = service.replace_host_keys(&caller, id_header.request_id, None).await?;
    Ok(JsonResponse::of(&changed, shown(keys)))
}

/// Another server's host keys. Each replaces the current key of its type.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct HostKeysInput {
    /// Private keys without a passphrase, one per type, in OpenSSH or PEM format.
    private_keys: Vec<String>,
    /// Drops the existing keys of other types.
    only: Option<bool>,
    /// Accepts an RSA key, although signing may leak it through a timing side channel (RUSTSEC-2023-0071).
    allow_rsa: Option<bool>,
}

impl FromJsonBody for HostKeysInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        // Serde's own error would quote a key that was sent without its list.
        if body["private_keys"].is_string() {
            return Err(ApiError::field("private_keys", "a list of keys is expected"));
        }
        deserialize_body(body)
    }
}

pub(super) async fn import(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(body): JsonBody<HostKeysInput>,
) -> Result<JsonResponse<Vec<v1::HostKey>>, ErrorResponse> {
    let imported = ImportedHostKeys {
        private_keys: body.private_keys.into_iter().map(Into::into).collect(),
        only: body.only.unwrap_or_default(),
        allow_rsa: body.allow_rsa.unwrap_or_default(),
    };
    let (changed, keys) = service.replace_host_keys(&caller, id_header.request_id, Some(imported)).await?;
    Ok(JsonResponse::of(&changed, shown(keys)))
}

/// The keys to generate. The first key of a type is in use at once. A second is announced to clients.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct AddHostKeysInput {
    /// `ed25519`, `ecdsa` or `rsa`. Empty stands for the types that are in use.
    types: Vec<String>,
}

impl FromJsonBody for AddHostKeysInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn add(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(body): JsonBody<AddHostKeysInput>,
) -> Result<JsonResponse<Vec<v1::HostKey>>, ErrorResponse> {
    let (changed, keys) = service.add_host_keys(&caller, id_header.request_id, body.types).await?;
    Ok(JsonResponse::of(&changed, shown(keys)))
}

/// The keys to remove. The announced key of each type takes over.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RetireHostKeysInput {
    /// Empty stands for the keys that have an announced successor.
    fingerprints: Vec<String>,
    /// Retires the keys although some clients are not known to have their successors.
    force: bool,
}

impl FromJsonBody for RetireHostKeysInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn retire(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(RetireHostKeysInput { fingerprints, force }): JsonBody<RetireHostKeysInput>,
) -> Result<JsonResponse<Vec<v1::HostKey>>, ErrorResponse> {
    let (changed, keys) = service.retire_host_keys(&caller, id_header.request_id, fingerprints, force).await?;
    Ok(JsonResponse::of(&changed, shown(keys)))
}
