//! `flotilla cluster activity`, which shows the nodes' live figures or the past traffic.

use flotilla_api::clock::wall_ms;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;

const NODE_COLUMNS: &[&str] = &[
    "id",
    "name",
    "answers",
    "sessions",
    "upload_rate",
    "download_rate",
    "data_free_size",
    "unready",
    "hook_error",
    "expired_certificates",
];
const TRAFFIC_COLUMNS: &[&str] = &["ended_at", "upload_rate", "download_rate", "sessions", "refused_logins", "partial"];

pub(super) async fn show(client: &Client, span: Option<String>) -> Result<Output, CliError> {
    let request = v1::GetActivityRequest { traffic: span.clone().unwrap_or_default() };
    let activity = client.cluster().get_activity(request).await?.into_inner();
    Ok(match span {
        Some(_) => Output::many(TRAFFIC_COLUMNS, activity.traffic.iter().map(point).collect()),
        None => Output::many(NODE_COLUMNS, activity.nodes.iter().map(node).collect()),
    })
}

fn node(node: &v1::NodeActivity) -> Value {
    let report = node.report.as_ref();
    let certificate = |one: &v1::NodeCertificate| json!({"name": one.name, "expires_at": one.expires_at});
    json!({
        "id": node.id,
        "name": node.name,
        "answers": node.answers,
        "sessions": node.sessions,
        "unready": report.map(|report| &report.unready),
        "draining": report.map(|report| report.draining),
        "applied_index": report.map(|report| report.applied_index),
        "upload_rate": report.map(|report| report.upload_rate),
        "download_rate": report.map(|report| report.download_rate),
        "data_free_size": report.and_then(|report| report.data_free_size),
        "data_total_size": report.and_then(|report| report.data_total_size),
        "storages": report.map(|report| Value::from_iter(report.storages.iter().map(storage))),
        "certificates": report.map(|report| Value::from_iter(report.certificates.iter().map(certificate))),
        "expired_certificates": report.map(expired_certificates),
        "hook_error": report.map(|report| &report.hook_error),
        "hook_failed_at": report.map(|report| report.hook_failed_at),
    })
}

fn expired_certificates(report: &v1::NodeReport) -> Vec<&str> {
    report.certificates.iter().filter(|one| one.expires_at < wall_ms()).map(|one| one.name.as_str()).collect()
}

fn storage(storage: &v1::NodeStorage) -> Value {
    json!({
        "name": storage.name,
        "kind": storage.kind,
        "encrypted": storage.encrypted,
        "problem": storage.problem,
        "free_size": storage.free_size,
        "total_size": storage.total_size,
    })
}

fn point(point: &v1::TrafficPoint) -> Value {
    json!({
        "ended_at": point.ended_at,
        "upload_rate": point.upload_rate,
        "download_rate": point.download_rate,
        "sessions": point.sessions,
        "refused_logins": point.refused_logins,
        "partial": point.partial,
    })
}
