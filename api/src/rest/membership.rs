//! The REST handlers that create join tokens, transfer leadership, and drain and remove nodes.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::NodeId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::extract::{JsonBody, QueryParams};
use super::reply::{JsonResponse, Message};
use super::tokens::not_shown_again;
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::nodes::membership::RemovalOutcome;
use crate::service::{Caller, Service};

const DEFAULT_LIFE_SECONDS: u32 = 3_600;

/// A request for a token that lets one new node join.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct JoinTokenInput {
    /// The token's lifetime, from 1 to 86400. The default is 3600.
    life_seconds: Option<u32>,
}

impl FromJsonBody for JoinTokenInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

/// A new join token, shown once.
#[derive(Serialize, JsonSchema)]
pub(super) struct JoinTokenMade {
    /// The secret to pass to `flotilla join`.
    token: String,
}

pub(super) async fn join_token(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(body): JsonBody<JoinTokenInput>,
) -> Result<JsonResponse<JoinTokenMade>, ErrorResponse> {
    let life_seconds = body.life_seconds.unwrap_or(DEFAULT_LIFE_SECONDS);
    let (changed, token) = service.generate_join_token(&caller, id_header.request_id, life_seconds).await?;
    let token = token.ok_or_else(|| not_shown_again(&changed, "a join token"))?.text();
    Ok(JsonResponse::of(&changed, JoinTokenMade { token }).no_store())
}

/// A request to transfer leadership.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LeaderInput {
    /// The id of the new leader. The default, 0, selects the voter with the longest log.
    node: Option<u64>,
}

impl FromJsonBody for LeaderInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

/// The outcome of a leadership transfer.
#[derive(Serialize, JsonSchema)]
pub(super) struct NewLeader {
    /// The id of the node that leads now.
    leader: u64,
}

pub(super) async fn transfer(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    JsonBody(body): JsonBody<LeaderInput>,
) -> Result<JsonResponse<NewLeader>, ErrorResponse> {
    let leader = service.transfer_leadership(&caller, body.node.filter(|node| *node > 0).map(NodeId)).await?;
    Ok(JsonResponse::at(service.applied_index(), NewLeader { leader: leader.0 }))
}

pub(super) async fn drain(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    service.drain_node(&caller, node_id(&id)?).await?;
    Ok(JsonResponse::at(service.applied_index(), Message::new("Drain started")))
}

/// The outcome of a node's removal.
#[derive(Serialize, JsonSchema)]
pub(super) struct NodeRemoved {
    /// Whether the node's lease has expired and its session slots are free. If not, that happens within about 7 s.
    gone: bool,
    /// Warnings and next steps for the operator.
    notes: Vec<String>,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct RemovalQuery {
    /// Lets the present join secret go on admitting nodes, although the removed node knows it.
    keep_join_secret: bool,
}

pub(super) async fn remove(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    QueryParams(query): QueryParams<RemovalQuery>,
    Path(id): Path<String>,
) -> Result<JsonResponse<NodeRemoved>, ErrorResponse> {
    let RemovalOutcome { changed, gone, notes } =
        service.remove_node(&caller, id_header.request_id, node_id(&id)?, query.keep_join_secret).await?;
    Ok(JsonResponse::of(&changed, NodeRemoved { gone, notes }))
}

fn node_id(text: &str) -> Result<NodeId, ApiError> {
    text.parse().map(NodeId).map_err(|_| ApiError::field("id", "a node's number is expected, as in GET /cluster"))
}
