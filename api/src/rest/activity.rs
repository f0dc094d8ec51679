//! `/cluster/activity`: the nodes' live figures and the past traffic.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;

use super::ErrorResponse;
use super::extract::QueryParams;
use super::reply::JsonResponse;
use crate::service::{Caller, Service};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ActivityQuery {
    /// Adds the traffic of the last `15m`, `1h` or `24h`.
    traffic: String,
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(query): QueryParams<ActivityQuery>,
) -> Result<JsonResponse<v1::ClusterActivity>, ErrorResponse> {
    let activity = service.cluster_activity(&caller).await?;
    Ok(JsonResponse::at(activity.log_index, activity.into_message(&query.traffic)?))
}
