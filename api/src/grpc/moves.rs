//! The gRPC service `Moves`, which moves a user's files to another home folder.

use std::sync::Arc;

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::moves_server::Moves;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::progress::ProgressStream;
use super::reply::{answer, caller, request_id, result};
use super::users::filesystem;
use crate::service::AppliedChange;
use crate::service::activity::moves::{MoveAction, MoveInput};

type Answer = Result<Response<v1::MoveChange>, Status>;

fn done(changed: &AppliedChange) -> Answer {
    Ok(answer(changed.index, v1::MoveChange { result: Some(result(changed)) }))
}

#[flotilla_macros::async_impl]
impl Moves for GrpcAdapter {
    async fn start_move(&self, request: Request<v1::StartMoveRequest>) -> Answer {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let v1::StartMoveRequest { username, home_dir, bandwidth, grace_seconds, keep_files, .. } = message;
        let filesystem = filesystem(&message.filesystem)?;
        let input = MoveInput { username, home_dir, filesystem, bandwidth, grace_seconds, keep_files };
        done(&self.service.start_move(&caller, request_id(&message.request_id)?, input).await?)
    }

    async fn get_move(&self, request: Request<v1::GetMoveRequest>) -> Result<Response<v1::GetMoveResponse>, Status> {
        let (state, shown) = self.service.move_of(&caller(&request)?, &request.get_ref().username).await?;
        let log_index = state.applied_index();
        Ok(answer(log_index, v1::GetMoveResponse { r#move: Some(shown), log_index }))
    }

    type WatchMoveStream = ProgressStream;

    async fn watch_move(&self, request: Request<v1::GetMoveRequest>) -> Result<Response<ProgressStream>, Status> {
        Ok(self.progress_response(
            Arc::clone(&self.service).watch_move(caller(&request)?, &request.get_ref().username).await?,
        ))
    }

    async fn list_moves(
        &self,
        request: Request<v1::ListMovesRequest>,
    ) -> Result<Response<v1::ListMovesResponse>, Status> {
        let (state, moves) = self.service.moves(&caller(&request)?).await?;
        let log_index = state.applied_index();
        Ok(answer(log_index, v1::ListMovesResponse { moves, log_index }))
    }

    async fn pause_move(&self, request: Request<v1::PauseMoveRequest>) -> Answer {
        let (caller, message) = (caller(&request)?, request.into_inner());
        done(
            &self
                .service
                .control_move(&caller, request_id(&message.request_id)?, &message.username, MoveAction::Pause)
                .await?,
        )
    }

    async fn resume_move(&self, request: Request<v1::ResumeMoveRequest>) -> Answer {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let resume = MoveAction::Resume { bandwidth: message.bandwidth };
        done(&self.service.control_move(&caller, request_id(&message.request_id)?, &message.username, resume).await?)
    }

    async fn cancel_move(&self, request: Request<v1::CancelMoveRequest>) -> Answer {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let cancel = MoveAction::Cancel { keep_files: message.keep_files };
        done(&self.service.control_move(&caller, request_id(&message.request_id)?, &message.username, cancel).await?)
    }
}
