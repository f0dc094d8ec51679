//! Tests the nodes' live figures over gRPC and REST.

use std::sync::Arc;

use flotilla_cluster::report::{Interval, NodeReport, Rates};
use flotilla_cluster::{Cluster, NodeCallbacks, ProbeAnswer, StateChange};
use flotilla_model::{SessionId, State};
use flotilla_proto::admin::v1;
use serde_json::json;

use crate::fixture::Server;

struct Reporter;

#[async_trait::async_trait]
impl NodeCallbacks for Reporter {
    fn reconcile(&self, _: &Arc<State>, _: &StateChange) {}

    async fn probe(&self, _: Vec<SessionId>) -> Vec<ProbeAnswer> {
        Vec::new()
    }

    fn report(&self, _: u64) -> Option<NodeReport> {
        let traffic = [1, 2, 3].map(|sessions| vec![Interval { sessions, ..Interval::default() }]);
        Some(NodeReport { rates: Rates { upload: 5, download: 6 }, traffic, ..NodeReport::default() })
    }
}

#[tokio::test]
async fn activity_has_the_chosen_span_and_no_size_for_an_unknown_disk() {
    let server = Server::start().await;
    server.cluster.set_callbacks(Arc::new(Reporter));
    let rest = server.get("/cluster/activity?traffic=1h").await.json();
    let report = &rest["nodes"][0]["report"];
    let shown = json!([report["upload_rate"], report["data_free_size"], rest["traffic"][0]["sessions"]]);
    assert_eq!(shown, json!([5, null, 2]));
    assert_eq!(server.get("/cluster/activity?traffic=week").await.status, 400);

    let request = v1::GetActivityRequest { traffic: "24h".into() };
    let grpc = server.status().get_activity(request).await.expect("read").into_inner();
    let report = grpc.nodes[0].report.as_ref().expect("a report");
    assert_eq!((report.download_rate, report.data_free_size, grpc.traffic[0].sessions), (6, None, 3));
}
