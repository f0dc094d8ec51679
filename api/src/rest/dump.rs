//! `/dumpdata` and `/loaddata`: export and import of all records in SFTPGo's format, with password hashes.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use flotilla_sftpgo::GroupOrder;
use schemars::JsonSchema;
use serde::Deserialize;

use super::backups::download_response;
use super::document::{Operation, OperationPart};
use super::extract::{JsonBody, QueryParams};
use super::reply::{self, JsonResponse, Message};
use super::{ErrorResponse, RequestIdHeader};
use crate::error::{ApiError, Code};
use crate::service::request::download::Download;
use crate::service::{Caller, Service};
use crate::sources::dumps::{
    DumpInput, DumpShown, Dumps, LoadMode, LoadOptions, MAX_RECORDS_WITH_ID, ScanAfterLoad, SftpgoOptions,
};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct DumpQuery {
    /// Must be 1, which returns the dump as the response body.
    output_data: String,
    /// Not supported. Nodes do not write files for callers.
    output_file: String,
    /// The sections to include, separated by commas. Empty means all.
    scopes: String,
}

/// A streamed dump.
pub(super) struct DumpResponse(Download);

impl IntoResponse for DumpResponse {
    fn into_response(self) -> Response {
        download_response(self.0, "application/json")
    }
}

impl OperationPart for DumpResponse {
    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<DumpShown>(200, "application/json");
    }
}

pub(super) async fn dump(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(query): QueryParams<DumpQuery>,
) -> Result<DumpResponse, ErrorResponse> {
    if query.output_data != "1" && query.output_data != "true" {
        let text = match query.output_file.as_str() {
            "" => "output-data: must be 1, which returns the dump as the response body",
            _ => "output-file: nodes write no files for callers: use output-data=1",
        };
        return Err(ApiError::new(Code::Unsupported, text).into());
    }
    Ok(DumpResponse(Dumps::new(&service).dump(&caller, &query.scopes).await?))
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct LoadQuery {
    /// Not supported. Nodes do not read files for callers.
    input_file: String,
    /// 0 replaces existing records, 1 skips them, and 2 replaces them and ends the users' sessions.
    mode: u8,
    /// 1 requests a quota scan for every loaded user, and 2 only for users with a quota.
    scan_quota: u8,
    /// `FROM=TO` rewrites homes at or below the folder FROM to the same place below TO. No file is moved.
    home: String,
    /// The order in which SFTPGo's database returns groups: `name` for SQLite, `listed` for bolt, or `id`.
    group_order: String,
    /// The event rules whose loss is accepted, separated by commas.
    ignore_event_rule: String,
    /// 1 gives retention and monthly resets to users who are here already too.
    event_rules_for_existing: u8,
    /// The directory that checks the users' logins. An empty value says that no login hook checked them.
    checked_by: Option<String>,
}

pub(super) async fn load(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    QueryParams(query): QueryParams<LoadQuery>,
    body: Result<JsonBody<DumpInput>, ErrorResponse>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    if !query.input_file.is_empty() {
        let text = "input-file: nodes read no files for callers: send the dump as the body of a POST";
        return Err(ApiError::new(Code::Unsupported, text).into());
    }
    let modes = [LoadMode::Replace, LoadMode::Skip, LoadMode::ReplaceAndDisconnect];
    let scans = [ScanAfterLoad::Nobody, ScanAfterLoad::All, ScanAfterLoad::WithQuota];
    let (Some(&mode), Some(&scan)) = (modes.get(usize::from(query.mode)), scans.get(usize::from(query.scan_quota)))
    else {
        return Err(ApiError::invalid("mode, scan-quota: 0, 1 or 2").into());
    };
    let JsonBody(body) = body?;
    let records = body.rows();
    // The header promises that no retry writes a record twice.
    if id_header.request_id.is_some() && records > MAX_RECORDS_WITH_ID {
        let text = format!(
            "Flotilla-Request-Id: {records} records exceed the limit of {MAX_RECORDS_WITH_ID} for a load with a \
             request id: split the dump, or leave the header out"
        );
        return Err(ApiError::invalid(text).into());
    }
    let group_order = (!query.group_order.is_empty()).then(|| query.group_order.parse::<GroupOrder>()).transpose();
    let sftpgo = SftpgoOptions {
        group_order: group_order.map_err(|why| ApiError::field("group-order", why))?,
        ignored_event_rules: query.ignore_event_rule.split_terminator(',').map(String::from).collect(),
        event_rules_for_existing: query.event_rules_for_existing == 1,
        checked_by: query.checked_by,
    };
    let options = LoadOptions { mode, scan, home: query.home, sftpgo };
    let loaded = Dumps::new(&service).load_dump(&caller, id_header.request_id, body, options).await?;
    Ok(reply::loaded(&loaded.changed, "Data restored", loaded.without_effect, loaded.notes))
}
