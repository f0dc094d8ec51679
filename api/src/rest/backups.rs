//! The REST handler for `/backup`, which streams the file that `flotilla backup restore` reads.

use std::borrow::Cow;
use std::io::{self, Write};
use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use flotilla_model::LogIndex;
use flotilla_proto::admin::v1::save_backup_response::Part;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::ErrorResponse;
use super::document::{Operation, OperationPart};
use super::extract::QueryParams;
use super::reply::LOG_INDEX;
use crate::backup::file::{Manifest, Writer};
use crate::service::backups::Backup;
use crate::service::{Caller, Service};

const MEDIA_TYPE: &str = "application/octet-stream";
/// The number of writes buffered for a slow client. Each has at most 1 MiB.
const BUFFERED_WRITES: usize = 8;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct BackupQuery {
    /// Includes the history. `flotilla backup inspect` and the node's log name the ranges that no node had.
    with_history: bool,
}

pub(super) async fn save(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(query): QueryParams<BackupQuery>,
) -> Result<BackupResponse, ErrorResponse> {
    let backup = service.backup(&caller, query.with_history).await?;
    let index = backup.state.applied_index();
    let (sender, receiver) = mpsc::channel(BUFFERED_WRITES);
    // Encoding is CPU-bound. It stops when the client disconnects.
    tokio::task::spawn_blocking(move || {
        if let Err(error) = write_backup(backup, BodyWriter(&sender)) {
            tracing::warn!(sender = "backup", error = format!("{error:#}"), "a backup was not completed");
            // An error aborts the response, so that the client does not take it for a whole file.
            let _ = sender.blocking_send(Err(io::Error::other(error)));
        }
    });
    Ok(BackupResponse { index, body: Body::from_stream(ReceiverStream::new(receiver)) })
}

fn write_backup(backup: Backup, out: impl Write) -> anyhow::Result<()> {
    let mut writer = Writer::new(out, Manifest::from(&backup.manifest()), None)?;
    backup.send(|part| match part {
        Part::Chunk(chunk) => writer.chunk(&chunk),
        Part::History(chunk) => writer.history_chunk(&chunk),
        Part::Manifest(_) | Part::End(_) => Ok(()),
    })?;
    writer.finish().map(drop)
}

/// A blocking writer into a response body.
struct BodyWriter<'a>(&'a mpsc::Sender<io::Result<Vec<u8>>>);

impl Write for BodyWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(Ok(bytes.to_vec())).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A streamed backup of the state at `index`.
pub(super) struct BackupResponse {
    index: LogIndex,
    body: Body,
}

impl IntoResponse for BackupResponse {
    fn into_response(self) -> Response {
        let headers = [(header::CONTENT_TYPE, MEDIA_TYPE), (header::CACHE_CONTROL, "no-store")];
        (headers, [(LOG_INDEX, self.index.to_string())], self.body).into_response()
    }
}

impl JsonSchema for BackupResponse {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Backup".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "binary"})
    }
}

impl OperationPart for BackupResponse {
    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<Self>(200, MEDIA_TYPE);
    }
}
