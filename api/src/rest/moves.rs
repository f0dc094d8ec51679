//! The REST handlers for `/moves`, which move a user's files to another home folder.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::extract::{JsonBody, QueryParams};
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::activity::moves::{MoveAction, MoveInput};
use crate::service::{Caller, Service};

/// A request to move a user's files to a new home folder, which must be empty. Specify the new home with either
/// `home_dir` or `filesystem`, as when creating a user.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "NewMove")]
pub(super) struct MoveBody {
    username: String,
    #[serde(default)]
    home_dir: String,
    #[serde(default)]
    filesystem: Map<String, Value>,
    /// The bandwidth limit in KiB/s. 0 means unlimited.
    #[serde(default)]
    bandwidth: u64,
    /// How many seconds to wait for the user's sessions to end before switching to the new home. Sessions that remain
    /// are then disconnected. The default is 600.
    grace_seconds: Option<u32>,
    /// Keeps the files in the old home.
    #[serde(default)]
    keep_files: bool,
}

impl FromJsonBody for MoveBody {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<Vec<v1::Move>>, ErrorResponse> {
    let (state, moves) = service.moves(&caller).await?;
    Ok(JsonResponse::at(state.applied_index(), moves))
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
) -> Result<JsonResponse<v1::Move>, ErrorResponse> {
    let (state, shown) = service.move_of(&caller, &username).await?;
    Ok(JsonResponse::at(state.applied_index(), shown))
}

pub(super) async fn start(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(body): JsonBody<MoveBody>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    let MoveBody { username, home_dir, filesystem, bandwidth, grace_seconds, keep_files } = body;
    let input = MoveInput { username, home_dir, filesystem: filesystem.into(), bandwidth, grace_seconds, keep_files };
    Ok(done(&service.start_move(&caller, id_header.request_id, input).await?, "Move started"))
}

pub(super) async fn pause(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    Ok(done(&service.control_move(&caller, id_header.request_id, &username, MoveAction::Pause).await?, "Move paused"))
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Pace {
    /// The new bandwidth limit in KiB/s. 0 means unlimited. If omitted, the limit is unchanged.
    bandwidth: Option<u64>,
}

pub(super) async fn resume(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
    QueryParams(Pace { bandwidth }): QueryParams<Pace>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    Ok(done(
        &service.control_move(&caller, id_header.request_id, &username, MoveAction::Resume { bandwidth }).await?,
        "Move resumed",
    ))
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Keeping {
    /// Cancels the move without deleting any more files. Required once the user has been switched to the new home.
    keep_files: bool,
}

pub(super) async fn cancel(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
    QueryParams(Keeping { keep_files }): QueryParams<Keeping>,
) -> Result<JsonResponse<Message, 202>, ErrorResponse> {
    Ok(done(
        &service.control_move(&caller, id_header.request_id, &username, MoveAction::Cancel { keep_files }).await?,
        "Move cancelled",
    ))
}
