//! Streams the progress of a long operation to a gRPC client.

use std::pin::Pin;

use flotilla_model::LogIndex;
use flotilla_proto::admin::v1;
use futures::{Stream, StreamExt};
use tonic::{Response, Status};

use super::GrpcAdapter;
use crate::error::ApiError;
use crate::service::activity::progress::Progress;

pub(super) type ProgressStream = Pin<Box<dyn Stream<Item = Result<v1::Progress, Status>> + Send>>;

impl GrpcAdapter {
    /// Streams progress until the operation ends or the listener shuts down.
    pub(super) fn progress_response(
        &self,
        progress: impl Stream<Item = Result<(LogIndex, Progress), ApiError>> + Send + 'static,
    ) -> Response<ProgressStream> {
        let update = progress.map(|update| update.map(message).map_err(Status::from));
        Response::new(Box::pin(update.take_until(self.shutdown.clone().cancelled_owned())))
    }
}

fn message((log_index, progress): (LogIndex, Progress)) -> v1::Progress {
    v1::Progress {
        stage: progress.stage,
        done: progress.done,
        total: progress.total,
        unit: progress.unit.to_owned(),
        waits_for: progress.waits_for,
        ended: progress.ended,
        log_index,
    }
}
