//! The gRPC service `Links`, which lists and revokes a user's links.

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::links_server::Links;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, request_id, result};

#[flotilla_macros::async_impl]
impl Links for GrpcAdapter {
    async fn list_links(
        &self,
        request: Request<v1::ListLinksRequest>,
    ) -> Result<Response<v1::ListLinksResponse>, Status> {
        let (state, links) = self.service.links(&caller(&request)?, &request.get_ref().username).await?;
        let log_index = state.applied_index();
        Ok(answer(log_index, v1::ListLinksResponse { links, log_index }))
    }

    async fn revoke_link(
        &self,
        request: Request<v1::RevokeLinkRequest>,
    ) -> Result<Response<v1::RevokeLinkResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let id = request_id(&message.request_id)?;
        let changed = self.service.revoke_link(&caller, id, &message.username, &message.id).await?;
        Ok(answer(changed.index, v1::RevokeLinkResponse { result: Some(result(&changed)) }))
    }
}
