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
use crate::error::{ApiError, Code};

/// The number of backup messages buffered for a slow client. Each has at most 1 MiB.
const BUFFERED_PARTS: usize = 4;

#[flotilla_macros::async_impl]
impl Backups for GrpcAdapter {
    type SaveBackupStream = ReceiverStream<Result<v1::SaveBackupResponse, Status>>;

    async fn save_backup(
        &self,
        request: Request<v1::SaveBackupRequest>,
    ) -> Result<Response<Self::SaveBackupStream>, Status> {
        let backup = self.service.backup(&caller(&request)?, request.get_ref().with_history).await?;
        let (parts, stream) = mpsc::channel(BUFFERED_PARTS);
        let index = backup.state.applied_index();
        // Encoding is CPU-bound. It stops when the reader disconnects.
        tokio::task::spawn_blocking(move || {
            let send = |part| anyhow::Ok(parts.blocking_send(Ok(v1::SaveBackupResponse { part: Some(part) }))?);
            if let Err(error) = send(Part::Manifest(backup.manifest())).and_then(|()| backup.send(send)) {
                let error = ApiError::new(Code::Internal, format!("the history cannot be saved: {error:#}"));
                let _ = parts.blocking_send(Err(error.into()));
            }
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
