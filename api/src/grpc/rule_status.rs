//! The gRPC services `TransferQuotas` and `RetentionRuns`.

use flotilla_model::Transferred;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::retention_runs_server::RetentionRuns;
use flotilla_proto::admin::v1::transfer_quotas_server::TransferQuotas;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, request_id, result};
use crate::service::activity::rule_status::{retention_run, transfer_usage};

#[flotilla_macros::async_impl]
impl TransferQuotas for GrpcAdapter {
    async fn get_transfer_usage(
        &self,
        request: Request<v1::GetTransferUsageRequest>,
    ) -> Result<Response<v1::GetTransferUsageResponse>, Status> {
        let (state, user) = self.service.user(&caller(&request)?, &request.get_ref().username, false).await?;
        Ok(answer(state.applied_index(), transfer_usage(&state, &user)))
    }

    async fn set_transfer_usage(
        &self,
        request: Request<v1::SetTransferUsageRequest>,
    ) -> Result<Response<v1::SetTransferUsageResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let id = request_id(&message.request_id)?;
        let bytes = Transferred { upload: message.used_upload_bytes, download: message.used_download_bytes };
        let changed = self.service.set_transfer_usage(&caller, id, &message.username, bytes, message.add).await?;
        Ok(answer(changed.index, v1::SetTransferUsageResponse { result: Some(result(&changed)) }))
    }
}

#[flotilla_macros::async_impl]
impl RetentionRuns for GrpcAdapter {
    async fn get_retention_run(
        &self,
        request: Request<v1::GetRetentionRunRequest>,
    ) -> Result<Response<v1::GetRetentionRunResponse>, Status> {
        let (state, user) = self.service.user(&caller(&request)?, &request.get_ref().username, false).await?;
        Ok(answer(state.applied_index(), retention_run(&state, &user)))
    }

    async fn start_retention_run(
        &self,
        request: Request<v1::StartRetentionRunRequest>,
    ) -> Result<Response<v1::StartRetentionRunResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let id = request_id(&message.request_id)?;
        let changed = self.service.start_retention(&caller, id, &message.username).await?;
        Ok(answer(changed.index, v1::StartRetentionRunResponse { result: Some(result(&changed)) }))
    }

    async fn preview_retention_run(
        &self,
        request: Request<v1::PreviewRetentionRunRequest>,
    ) -> Result<Response<v1::PreviewRetentionRunResponse>, Status> {
        let preview = self.service.preview_retention(&caller(&request)?, request.get_ref()).await?;
        Ok(answer(preview.log_index, preview))
    }
}
