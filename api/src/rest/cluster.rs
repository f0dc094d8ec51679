//! The REST handlers for `/cluster`, `/status` and `/version`.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use schemars::JsonSchema;
use serde::Serialize;

use super::ErrorResponse;
use super::reply::JsonResponse;
use crate::service::nodes::cluster::NodeView;
use crate::service::{Caller, Service};

/// The responding node's view of the cluster.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Cluster")]
pub(super) struct ClusterShown {
    cluster_id: String,
    /// The leader's node id, or null if no leader is known.
    leader: Option<u64>,
    term: u64,
    log_index: u64,
    applied_index: u64,
    /// The hash of the replicated state, in hexadecimal. It is equal on all nodes at the same index.
    state_hash: String,
    /// Whether this node reaches a quorum. Without one, this view may be stale and changes are refused.
    has_quorum: bool,
    /// The cluster's feature level. It rises once all nodes support a higher one.
    feature_level: u32,
    /// Warnings for the operator, such as a missing quorum, an isolated leader or an even number of voters.
    notes: Vec<String>,
    nodes: Vec<NodeShown>,
}

/// A node.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Node")]
struct NodeShown {
    id: u64,
    name: String,
    #[schemars(extend("enum" = ["leader", "voter", "learner", "none"]))]
    role: &'static str,
    /// Whether the node's lease is current. Without a quorum, a node that does not answer is `down` too.
    #[schemars(extend("enum" = ["alive", "down", "leaving"]))]
    state: &'static str,
    /// Whether the node answers the responding node.
    answers: bool,
    /// Whether the node is `down` only because it does not answer. It may still serve beyond a network partition.
    presumed_down: bool,
    /// The address that other nodes connect to.
    address: String,
    admin_address: String,
    sftp_address: String,
    /// The version of the program that the node runs.
    version: String,
    /// The highest feature level that the node supports. Null before its first start.
    feature_level: Option<u32>,
    applied_index: u64,
}

pub(super) async fn cluster(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<ClusterShown>, ErrorResponse> {
    let view = service.cluster_view(&caller).await?;
    let body = ClusterShown {
        cluster_id: view.cluster_id,
        leader: view.leader.map(|node| node.0),
        term: view.term,
        log_index: view.log_index,
        applied_index: view.applied_index,
        state_hash: hex::encode(view.state_hash),
        has_quorum: view.has_quorum,
        feature_level: view.feature_level,
        nodes: view.nodes.iter().map(node).collect(),
        notes: view.notes,
    };
    Ok(JsonResponse::at(view.applied_index, body))
}

fn node(node: &NodeView) -> NodeShown {
    NodeShown {
        id: node.id.0,
        name: node.name.clone(),
        role: node.role,
        state: node.state,
        answers: node.answers,
        presumed_down: node.presumed_down,
        address: node.peer_address.clone(),
        admin_address: node.admin_address.clone(),
        sftp_address: node.sftp_address.clone(),
        version: node.version.clone(),
        feature_level: node.feature_level,
        applied_index: node.applied_index,
    }
}

/// The status of services in SFTPGo's format, and the responding node's replication progress.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Status")]
pub(super) struct StatusShown {
    ssh: Active,
    ftp: Active,
    webdav: Active,
    defender: Active,
    mfa: Active,
    allow_list: Active,
    rate_limiters: Active,
    data_provider: Provider,
    node: OwnNode,
}

#[derive(Serialize, JsonSchema)]
struct Active {
    is_active: bool,
}

#[derive(Serialize, JsonSchema)]
struct Provider {
    /// Whether this node reaches a quorum.
    is_active: bool,
    driver: &'static str,
    /// The reason why there is no quorum. Empty if there is one.
    error: String,
}

#[derive(Serialize, JsonSchema)]
struct OwnNode {
    id: u64,
    caught_up: bool,
    /// The sequence number of the newest event in this node's copy of the history.
    last_event: u64,
}

pub(super) async fn status(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<StatusShown>, ErrorResponse> {
    let view = service.cluster_view(&caller).await?;
    let off = || Active { is_active: false };
    let error = if view.has_quorum { String::new() } else { view.notes.join("; ") };
    let body = StatusShown {
        ssh: Active { is_active: true },
        ftp: off(),
        webdav: off(),
        defender: Active { is_active: true },
        mfa: off(),
        allow_list: off(),
        rate_limiters: off(),
        data_provider: Provider { is_active: view.has_quorum, driver: "raft", error },
        node: OwnNode { id: view.node.0, caught_up: view.caught_up, last_event: view.last_event },
    };
    Ok(JsonResponse::at(view.applied_index, body))
}

/// The version of the responding node.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Version")]
pub(super) struct VersionShown {
    version: &'static str,
    /// The build date. Like `commit_hash`, it is empty unless it was set at build time.
    build_date: &'static str,
    commit_hash: &'static str,
    features: [&'static str; 0],
}

pub(super) async fn version(
    State(service): State<Arc<Service>>,
    Extension(_caller): Extension<Caller>,
) -> Result<JsonResponse<VersionShown>, ErrorResponse> {
    let index = service.state(true).await?.applied_index();
    let body = VersionShown {
        version: env!("CARGO_PKG_VERSION"),
        build_date: option_env!("FLOTILLA_BUILD_DATE").unwrap_or_default(),
        commit_hash: option_env!("FLOTILLA_COMMIT").unwrap_or_default(),
        features: [],
    };
    Ok(JsonResponse::at(index, body))
}
