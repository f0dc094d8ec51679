//! The REST handlers for `/authorities`, the authorities of SSH user certificates.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::extract::JsonBody;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::{Caller, Service};

/// An authority to trust.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewAuthority {
    name: String,
    /// An `authorized_keys` line.
    public_key: String,
}

/// Certificates to revoke for good.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Revocations {
    /// 1 to 100 serial numbers, or fingerprints of certified keys (`SHA256:…`).
    certificates: Vec<String>,
}

impl FromJsonBody for NewAuthority {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

impl FromJsonBody for Revocations {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<Vec<v1::Authority>>, ErrorResponse> {
    let (index, rows) = service.authorities(&caller).await?;
    Ok(JsonResponse::at(index, rows))
}

pub(super) async fn add(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    JsonBody(body): JsonBody<NewAuthority>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.add_authority(&caller, id.request_id, &body.name, &body.public_key).await?, "Authority added"))
}

pub(super) async fn remove(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(name): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.remove_authority(&caller, id.request_id, &name).await?, "Authority removed"))
}

pub(super) async fn revoke(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(name): Path<String>,
    JsonBody(body): JsonBody<Revocations>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let changed = service.revoke_certificates(&caller, id.request_id, &name, &body.certificates).await?;
    Ok(done(&changed, "Certificates revoked"))
}
