//! The gRPC service `Backups`, which streams a backup and reports the progress of loading a dump.

use std::sync::Arc;

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::backups_server::Backups;
use flotilla_proto::admin::v1::save_backup_response::Part;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::progress::ProgressStream;
use super::reply::{answer, caller, request_id};
use crate::error::ApiError;
use crate::service::backups::manifest;

/// The number of backup messages buffered for a slow client. Each has at most 1 MiB.
const BUFFERED_PARTS: usize = 4;

#[tonic::async_trait]
impl Backups for GrpcAdapter {
    type SaveBackupStream = ReceiverStream<Result<v1::SaveBackupResponse, Status>>;

    async fn save_backup(
        &self,
        request: Request<v1::SaveBackupRequest>,
    ) -> Result<Response<Self::SaveBackupStream>, Status> {
        let state = self.service.backup(&caller(&request)?).await?;
        let (parts, stream) = mpsc::channel(BUFFERED_PARTS);
        let index = state.applied_index();
        // Encoding is CPU-bound. It stops when the reader disconnects.
        tokio::task::spawn_blocking(move || {
            let send = |part| parts.blocking_send(Ok(v1::SaveBackupResponse { part: Some(part) }));
            let (mut chunks, mut bytes) = (0, 0);
            send(Part::Manifest(manifest(&state)))?;
            for chunk in state.to_snapshot() {
                (chunks, bytes) = (chunks + 1, bytes + chunk.len() as u64);
                send(Part::Chunk(chunk))?;
            }
            send(Part::End(v1::BackupEnd { chunks, bytes }))
        });
        Ok(answer(index, ReceiverStream::new(stream)))
    }

    type WatchLoadStream = ProgressStream;

    async fn watch_load(
        &self,
        request: Request<v1::WatchLoadRequest>,
    ) -> Result<Response<Self::WatchLoadStream>, Status> {
        let caller = caller(&request)?;
        let id = request_id(&request.into_inner().request_id)?;
        let id = id.ok_or_else(|| ApiError::field("request_id", "the load's request id is required"))?;
        Ok(self.progress_response(Arc::clone(&self.service).watch_load(caller, id)?))
    }
}
