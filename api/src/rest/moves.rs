//! `/moves`.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::page::{Asked, Received, Sent, typed};
use super::reply::{Answer, Message, done};
use super::{Failed, Once};
use crate::error::ApiError;
use crate::service::moves::{MoveInput, Steering};
use crate::service::{Caller, Service};

/// A new move. Its home is either `home_dir` or `filesystem`, as those of a user, and must be empty.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "NewMove")]
pub(super) struct MoveBody {
    username: String,
    #[serde(default)]
    home_dir: String,
    #[serde(default)]
    filesystem: Map<String, Value>,
    /// KB/s; 0 = unlimited.
    #[serde(default)]
    bandwidth: u64,
    /// How long the switch waits for a moment without sessions, before it cuts them. Left out: 600.
    grace_seconds: Option<u32>,
    /// The old files stay.
    #[serde(default)]
    keep_files: bool,
}

impl Received for MoveBody {
    fn receive(body: Value) -> Result<Self, ApiError> {
        typed(body)
    }
}

/// The move of a user's files to another home.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Move")]
pub(super) struct MoveShown {
    username: String,
    from: String,
    to: String,
    #[schemars(extend("enum" = ["checking", "copying", "switching", "removing", "undoing", "done", "cancelled"]))]
    stage: String,
    /// By an administrator, or by itself after `error`.
    paused: bool,
    /// Why the last attempt failed; empty: it did not.
    error: String,
    /// What has to happen before it goes on; empty: nothing.
    waits_for: String,
    /// The node that works on it; 0 = none.
    node: u64,
    copied_size: u64,
    copied_files: u64,
    total_size: u64,
    total_files: u64,
    /// KB/s; 0 = unlimited.
    bandwidth: u64,
    grace_seconds: u32,
    /// The files stay in the home that is given up.
    keep_files: bool,
    /// Milliseconds since 1970.
    started_at: u64,
}

impl From<v1::Move> for MoveShown {
    fn from(row: v1::Move) -> Self {
        MoveShown {
            username: row.username,
            from: row.from,
            to: row.to,
            stage: row.stage,
            paused: row.paused,
            error: row.error,
            waits_for: row.waits_for,
            node: row.node,
            copied_size: row.copied_size,
            copied_files: row.copied_files,
            total_size: row.total_size,
            total_files: row.total_files,
            bandwidth: row.bandwidth,
            grace_seconds: row.grace_seconds,
            keep_files: row.keep_files,
            started_at: row.started_at,
        }
    }
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<Answer<Vec<MoveShown>>, Failed> {
    let (state, moves) = service.moves(&caller).await?;
    Ok(Answer::at(state.applied_index(), moves.into_iter().map(MoveShown::from).collect()))
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
) -> Result<Answer<MoveShown>, Failed> {
    let (state, shown) = service.move_of(&caller, &username).await?;
    Ok(Answer::at(state.applied_index(), shown.into()))
}

pub(super) async fn start(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    once: Once,
    Sent(body): Sent<MoveBody>,
) -> Result<Answer<Message, 202>, Failed> {
    let MoveBody { username, home_dir, filesystem, bandwidth, grace_seconds, keep_files } = body;
    let input = MoveInput { username, home_dir, filesystem: filesystem.into(), bandwidth, grace_seconds, keep_files };
    Ok(done(&service.start_move(&caller, once.request_id, input).await?, "Move started"))
}

pub(super) async fn pause(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    once: Once,
    Path(username): Path<String>,
) -> Result<Answer<Message, 202>, Failed> {
    Ok(done(&service.steer_move(&caller, once.request_id, &username, Steering::Pause).await?, "Move paused"))
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Pace {
    /// KB/s; 0 = unlimited. Left out: as before.
    bandwidth: Option<u64>,
}

pub(super) async fn resume(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    once: Once,
    Path(username): Path<String>,
    Asked(Pace { bandwidth }): Asked<Pace>,
) -> Result<Answer<Message, 202>, Failed> {
    Ok(done(
        &service.steer_move(&caller, once.request_id, &username, Steering::Resume { bandwidth }).await?,
        "Move resumed",
    ))
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Keeping {
    /// Nothing more is removed. After the switch this is the only way to cancel.
    keep_files: bool,
}

pub(super) async fn cancel(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    once: Once,
    Path(username): Path<String>,
    Asked(Keeping { keep_files }): Asked<Keeping>,
) -> Result<Answer<Message, 202>, Failed> {
    Ok(done(
        &service.steer_move(&caller, once.request_id, &username, Steering::Cancel { keep_files }).await?,
        "Move cancelled",
    ))
}
