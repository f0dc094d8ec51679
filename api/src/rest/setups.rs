//! The REST handlers that open and cancel a user's setup in the portal.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use serde_json::Value;

use super::extract::JsonBody;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::records::setups::SetupDemand;
use crate::service::{Caller, Service};

impl FromJsonBody for SetupDemand {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn open(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(name): Path<String>,
    JsonBody(demand): JsonBody<SetupDemand>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.set_user_setup(&caller, id.request_id, &name, Some(demand)).await?, "Setup opened"))
}

pub(super) async fn cancel(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id: RequestIdHeader,
    Path(name): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.set_user_setup(&caller, id.request_id, &name, None).await?, "Setup cancelled"))
}
