//! The gRPC service `Links`, which lists and revokes a user's links.

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::links_server::Links;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, page_after, page_size, page_token, request_id, result};
use crate::error::ApiError;
use crate::service::request::rows::PageRequest;

/// The prefix that ties a page token to the list of links.
const LIST: &str = "links";

#[flotilla_macros::async_impl]
impl Links for GrpcAdapter {
    async fn list_links(
        &self,
        request: Request<v1::ListLinksRequest>,
    ) -> Result<Response<v1::ListLinksResponse>, Status> {
        let caller = caller(&request)?;
        let message = request.into_inner();
        if !message.all_users {
            let (state, links) = self.service.links(&caller, &message.username).await?;
            let log_index = state.applied_index();
            return Ok(answer(log_index, v1::ListLinksResponse { links, log_index, next_page_token: String::new() }));
        }
        if !message.username.is_empty() {
            return Err(ApiError::field("username", "it must be empty with all_users").into());
        }

        let after = page_after(LIST, &message.page_token, |key| key.contains('/').then(|| key.to_owned()).ok_or(()))?;
        let size = page_size(message.page_size)?;
        let page = PageRequest { after: after.unwrap_or_default(), limit: size + 1, ..PageRequest::default() };
        let (state, mut links) = self.service.all_links(&caller, page).await?;

        let has_more = links.len() > size;
        links.truncate(size);
        let last = links.last().filter(|_| has_more).map(|last| format!("{}/{}", last.username, last.id));
        let next_page_token = last.map(|key| page_token(LIST, key)).unwrap_or_default();

        let log_index = state.applied_index();
        Ok(answer(log_index, v1::ListLinksResponse { links, log_index, next_page_token }))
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
