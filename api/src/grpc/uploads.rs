//! The gRPC service `Uploads`, which lists and removes interrupted uploads.

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::uploads_server::Uploads;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, page_after, page_size, page_token, request_id, result};
use crate::service::request::rows::PageRequest;

/// The prefix that ties a page token to the list of uploads.
const LIST: &str = "uploads";

#[flotilla_macros::async_impl]
impl Uploads for GrpcAdapter {
    async fn list_uploads(
        &self,
        request: Request<v1::ListUploadsRequest>,
    ) -> Result<Response<v1::ListUploadsResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let after = page_after(LIST, &message.page_token, |key| key.contains('/').then(|| key.to_owned()).ok_or(()))?;
        let size = page_size(message.page_size)?;
        let page = PageRequest { after: after.unwrap_or_default(), limit: size + 1, ..PageRequest::default() };
        let (state, mut uploads) = self.service.uploads(&caller, message.username.as_deref(), page).await?;
        let has_more = uploads.len() > size;
        uploads.truncate(size);
        let last = uploads.last().filter(|_| has_more).map(|last| format!("{}/{}", last.username, last.id));
        let next_page_token = last.map(|key| page_token(LIST, key)).unwrap_or_default();
        let log_index = state.applied_index();
        Ok(answer(log_index, v1::ListUploadsResponse { uploads, next_page_token, log_index }))
    }

    async fn remove_upload(
        &self,
        request: Request<v1::RemoveUploadRequest>,
    ) -> Result<Response<v1::RemoveUploadResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let id = request_id(&message.request_id)?;
        let changed = self.service.remove_upload(&caller, id, &message.username, message.id).await?;
        Ok(answer(changed.index, v1::RemoveUploadResponse { result: Some(result(&changed)) }))
    }
}
