//! `/cluster/activity`: the nodes' live figures and the past traffic.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ErrorResponse;
use super::extract::QueryParams;
use super::reply::JsonResponse;
use crate::service::monitor::{Certificate, NodeActivity, NodeHealth, Rates, StorageHealth, TrafficPoint};
use crate::service::{Caller, Service};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ActivityQuery {
    /// Adds the traffic of the last `15m`, `1h` or `24h`.
    traffic: String,
}

/// What the nodes report. Sizes are in bytes, rates in bytes per second, and times in milliseconds since 1970.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClusterActivity")]
pub(super) struct ActivityShown {
    nodes: Vec<NodeShown>,
    /// Up to 90 intervals, oldest first. Empty for an admin with a role.
    traffic: Vec<PointShown>,
}

/// A node's figures. For an admin with a role, sessions and rates cover only that role's users.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "NodeActivity")]
struct NodeShown {
    id: u64,
    name: String,
    /// Whether the node answers the responding node.
    answers: bool,
    sessions: u64,
    /// Omitted if the node is silent or runs an older version.
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<ReportShown>,
}

/// What a node reports about itself.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "NodeReport")]
struct ReportShown {
    /// The reasons that `/readyz` gives. Empty on a ready node.
    unready: Vec<String>,
    draining: bool,
    applied_index: u64,
    upload_rate: u64,
    download_rate: u64,
    data_free_size: Option<u64>,
    data_total_size: Option<u64>,
    storages: Vec<StorageShown>,
    certificates: Vec<CertificateShown>,
    /// The error of the latest queued hook call. Empty if it succeeded, or if the caller may not list actions.
    hook_error: String,
    hook_failed_at: u64,
}

/// A configured storage, as one node finds it. Only a usable folder has sizes.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "NodeStorage")]
struct StorageShown {
    name: String,
    /// `folder`, `s3`, `swift` or `tahoe`.
    kind: String,
    encrypted: bool,
    /// Why the node cannot use the storage. Empty if it can.
    problem: String,
    free_size: Option<u64>,
    total_size: Option<u64>,
}

/// A certificate that a node presents.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "NodeCertificate")]
struct CertificateShown {
    /// `peer`, `admin` or `ftp`.
    name: String,
    expires_at: u64,
}

/// The sum of the nodes' traffic in one interval.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "TrafficPoint")]
struct PointShown {
    ended_at: u64,
    upload_rate: u64,
    download_rate: u64,
    sessions: u64,
    refused_logins: u64,
    /// Whether a node is missing from the sum, because it does not report or has started since.
    partial: bool,
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(query): QueryParams<ActivityQuery>,
) -> Result<JsonResponse<ActivityShown>, ErrorResponse> {
    let activity = service.cluster_activity(&caller).await?;
    let traffic = activity.points_of(&query.traffic)?.iter().map(point).collect();
    let nodes = activity.nodes.into_iter().map(node).collect();
    Ok(JsonResponse::at(activity.log_index, ActivityShown { nodes, traffic }))
}

fn node(node: NodeActivity) -> NodeShown {
    let NodeActivity { id, name, answers, sessions, health, rates } = node;
    NodeShown { id: id.0, name, answers, sessions, report: health.zip(rates).map(report) }
}

fn report((health, rates): (NodeHealth, Rates)) -> ReportShown {
    let certificate = |Certificate { name, expires_at, .. }| CertificateShown { name, expires_at };
    let (hook_error, hook_failed_at) = health.hook_error.map(|last| (last.error, last.at)).unwrap_or_default();
    ReportShown {
        unready: health.unready,
        draining: health.draining,
        applied_index: health.applied_index,
        upload_rate: rates.upload,
        download_rate: rates.download,
        data_free_size: health.data_disk.map(|space| space.free_bytes),
        data_total_size: health.data_disk.map(|space| space.total_bytes),
        storages: health.storages.into_iter().map(storage).collect(),
        certificates: health.certificates.into_iter().map(certificate).collect(),
        hook_error,
        hook_failed_at,
    }
}

fn storage(StorageHealth { name, kind, encrypted, problem, space }: StorageHealth) -> StorageShown {
    let (free_size, total_size) = space.map(|space| (space.free_bytes, space.total_bytes)).unzip();
    StorageShown { name, kind, encrypted, problem: problem.unwrap_or_default(), free_size, total_size }
}

fn point(&TrafficPoint { ended_at, sum, is_partial }: &TrafficPoint) -> PointShown {
    PointShown {
        ended_at,
        upload_rate: sum.rates.upload,
        download_rate: sum.rates.download,
        sessions: sum.sessions,
        refused_logins: sum.refused_logins,
        partial: is_partial,
    }
}
