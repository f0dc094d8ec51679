//! `/connections`: live sessions of all nodes.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_cluster::ActiveTransfer;
use flotilla_model::SessionId;
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Serialize;

use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, ReadOptions, RequestIdHeader};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::activity::connections::SessionActivity;
use crate::service::{Caller, Service};

/// A session.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Connection")]
pub(super) struct ConnectionShown {
    username: String,
    /// The session id, as NODE-EPOCH-NUMBER.
    connection_id: String,
    /// An SSH client's identification string. Omitted whenever `ssh` is.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_version: Option<String>,
    /// The client's address and port.
    remote_address: String,
    /// When the session was opened, in milliseconds since 1970.
    connection_time: u64,
    /// When the client sent its last request other than a keepalive, by the serving node's clock. While a request runs,
    /// or if the node reports no time, this is the current time, so that the session does not appear idle.
    last_activity: u64,
    current_time: u64,
    protocol: String,
    /// Whether an FTP session's control connection uses TLS. Omitted for other protocols.
    #[serde(skip_serializing_if = "Option::is_none")]
    tls: Option<bool>,
    /// Omitted for other protocols.
    #[serde(skip_serializing_if = "Option::is_none")]
    ssh: Option<v1::SshHandshake>,
    login_method: String,
    /// How much of the user's `max_sessions` this session uses. Additional concurrent transfer channels count too.
    slots: u32,
    /// The id of the node that serves the session.
    node: String,
    /// Whether the session is being closed.
    closing: bool,
    /// The transfers in progress. Omitted if there are none or they are unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    active_transfers: Vec<TransferShown>,
    /// True if the node did not report its transfers in time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    transfers_unknown: bool,
}

/// An upload or download in progress.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ActiveTransfer")]
struct TransferShown {
    #[schemars(extend("enum" = ["upload", "download"]))]
    operation_type: &'static str,
    /// When the transfer started, in milliseconds since 1970.
    start_time: u64,
    /// The bytes transferred so far.
    size: u64,
    path: String,
    /// Bytes per second over the last few seconds. Omitted if unknown, as in the first second.
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<u64>,
}

impl TransferShown {
    fn of((transfer, rate): &(ActiveTransfer, Option<u64>)) -> TransferShown {
        TransferShown {
            operation_type: if transfer.upload { "upload" } else { "download" },
            start_time: transfer.started_at,
            size: transfer.size,
            path: transfer.path.clone(),
            rate: *rate,
        }
    }
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
) -> Result<JsonResponse<Vec<ConnectionShown>>, ErrorResponse> {
    let (state, sessions) = service.list_sessions(&caller, read_options.stale).await?;
    let activities = service.session_activity(&sessions).await;
    let now = wall_ms();
    let shown = |session: &Arc<flotilla_model::Session>| {
        let SessionActivity { transfers, last_request } = &activities[&session.id];
        ConnectionShown {
            username: session.username.to_string(),
            connection_id: session.id.to_string(),
            client_version: session.handshake.as_ref().map(|ssh| format!("SSH-2.0-{}", ssh.software)),
            remote_address: session.remote.clone(),
            connection_time: session.opened_wall.0,
            last_activity: last_request.unwrap_or(now).min(now).max(session.opened_wall.0),
            current_time: now,
            protocol: session.protocol().name.into(),
            tls: session.protocol().tls,
            ssh: session.handshake.as_deref().map(flotilla_proto::convert::handshake),
            login_method: session.login_method().into(),
            slots: session.slots,
            node: session.id.node.to_string(),
            closing: state.session_cut(session).is_some(),
            active_transfers: transfers.iter().flatten().map(TransferShown::of).collect(),
            transfers_unknown: transfers.is_none(),
        }
    };
    Ok(JsonResponse::at(state.applied_index(), sessions.iter().map(shown).collect()))
}

pub(super) async fn kill(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(id): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let session: SessionId = id.parse().map_err(ApiError::from)?;
    let changed = service.kill_session(&caller, id_header.request_id, session).await?;
    Ok(done(&changed, "Connection closed"))
}
