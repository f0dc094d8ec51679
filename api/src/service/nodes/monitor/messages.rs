//! Converts the nodes' live figures to the messages of gRPC and REST.

use flotilla_proto::admin::v1;

use super::{Certificate, ClusterActivity, NodeActivity, NodeHealth, Rates, StorageHealth, TrafficPoint};
use crate::error::ApiError;

impl ClusterActivity {
    /// Returns the message, with the traffic of the named period.
    pub(crate) fn into_message(self, period: &str) -> Result<v1::ClusterActivity, ApiError> {
        let traffic = self.points_of(period)?.iter().map(point).collect();
        Ok(v1::ClusterActivity { nodes: self.nodes.into_iter().map(node).collect(), traffic })
    }
}

fn node(node: NodeActivity) -> v1::NodeActivity {
    let NodeActivity { id, name, answers, sessions, health, rates, .. } = node;
    v1::NodeActivity { id: id.0, name, answers, sessions, report: health.zip(rates).map(report) }
}

fn report((health, rates): (NodeHealth, Rates)) -> v1::NodeReport {
    let certificate = |Certificate { name, expires_at, .. }| v1::NodeCertificate { name, expires_at };
    let (hook_error, hook_failed_at) = health.hook_error.map(|last| (last.error, last.at)).unwrap_or_default();
    v1::NodeReport {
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

fn storage(StorageHealth { name, kind, encrypted, problem, space }: StorageHealth) -> v1::NodeStorage {
    let (free_size, total_size) = space.map(|space| (space.free_bytes, space.total_bytes)).unzip();
    v1::NodeStorage { name, kind, encrypted, problem: problem.unwrap_or_default(), free_size, total_size }
}

fn point(&TrafficPoint { ended_at, sum, is_partial }: &TrafficPoint) -> v1::TrafficPoint {
    v1::TrafficPoint {
        ended_at,
        upload_rate: sum.rates.upload,
        download_rate: sum.rates.download,
        sessions: sum.sessions,
        refused_logins: sum.refused_logins,
        partial: is_partial,
    }
}
