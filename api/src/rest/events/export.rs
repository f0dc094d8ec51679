//! The REST handler for `/events/export`, which streams JSON Lines or CSV.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures::TryStreamExt;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use super::search::SearchQuery;
use crate::rest::document::{Operation, OperationPart};
use crate::rest::extract::QueryParams;
use crate::rest::reply::{ErrorResponse, LOG_INDEX};
use crate::service::activity::events::{EventCursor, ExportFormat, Position};
use crate::service::{Caller, Service};

const JSON_LINES: &str = "application/x-ndjson";
const CSV: &str = "text/csv";

#[derive(Deserialize, JsonSchema)]
pub(crate) struct ExportQuery {
    /// The default is `jsonl`. In both, the last line of a complete export has the kind `export_end`.
    /// That line states the export's filter and range.
    #[schemars(extend("enum" = ["jsonl", "csv"]))]
    format: Option<String>,
    /// Only events whose sequence number is greater than this.
    since: Option<u64>,
    /// Resumes after the event with this token. The special value `changes` selects only administrative changes.
    resume_token: Option<String>,
}

pub(crate) async fn export(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Extension(shutdown): Extension<CancellationToken>,
    QueryParams(query): QueryParams<ExportQuery>,
    QueryParams(search): QueryParams<SearchQuery>,
) -> Result<ExportResponse, ErrorResponse> {
    let format = ExportFormat::parse(&query.format.unwrap_or_default())?;
    let from = EventCursor::of(&query.resume_token.unwrap_or_default(), query.since, None, Position::Beginning)?;
    let (index, chunks) = service.export_events(caller, from, search.parse()?, format, shutdown).await?;
    let media_type = if format == ExportFormat::Csv { CSV } else { JSON_LINES };
    let headers = [(CONTENT_TYPE, format!("{media_type}; charset=utf-8")), (LOG_INDEX, index.to_string())];
    // An error aborts the response, so that the client does not take it for a whole file.
    Ok(ExportResponse((headers, Body::from_stream(chunks.map_ok(|chunk| chunk.data))).into_response()))
}

pub(crate) struct ExportResponse(Response);

impl IntoResponse for ExportResponse {
    fn into_response(self) -> Response {
        self.0
    }
}

impl OperationPart for ExportResponse {
    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<String>(200, JSON_LINES);
        operation.answer::<String>(200, CSV);
    }
}
