//! The gRPC service `Credentials`: secrets for one-time codes, bindings for sign-on, and SSH authorities.

use flotilla_auth::name;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::credentials_server::Credentials;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, page_after, page_size, page_token, request_id, result};
use crate::error::ApiError;
use crate::service::records::bindings::BindingChange;
use crate::service::records::setups::SetupDemand;
use crate::service::request::rows::PageRequest;

/// The prefix that ties a page token to the list of bindings.
const BINDINGS: &str = "bindings";

#[flotilla_macros::async_impl]
impl Credentials for GrpcAdapter {
    async fn set_user_totp(
        &self,
        request: Request<v1::SetUserTotpRequest>,
    ) -> Result<Response<v1::SetUserTotpResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let (id, secret) = (request_id(&message.request_id)?, new_secret(&message.secret, message.remove)?);
        let changed = self.service.set_user_totp(&caller, id, &message.username, secret, message.protocols).await?;
        Ok(answer(changed.index, v1::SetUserTotpResponse { result: Some(result(&changed)) }))
    }

    async fn set_user_setup(
        &self,
        request: Request<v1::SetUserSetupRequest>,
    ) -> Result<Response<v1::SetUserSetupResponse>, Status> {
        let caller = caller(&request)?;
        let v1::SetUserSetupRequest { username, password, codes, hours, cancel, request_id: id } = request.into_inner();
        if cancel && (password || codes || hours > 0) {
            return Err(ApiError::field("cancel", "it takes no other field").into());
        }

        let demand = (!cancel).then_some(SetupDemand { password, codes, hours });
        let changed = self.service.set_user_setup(&caller, request_id(&id)?, &username, demand).await?;
        Ok(answer(changed.index, v1::SetUserSetupResponse { result: Some(result(&changed)) }))
    }

    async fn list_bindings(
        &self,
        request: Request<v1::ListBindingsRequest>,
    ) -> Result<Response<v1::ListBindingsResponse>, Status> {
        let caller = caller(&request)?;
        let message = request.into_inner();
        let size = page_size(message.page_size)?;
        let after = page_after(BINDINGS, &message.page_token, name::username)?.map(|name| name.to_string());

        let page = PageRequest { after: after.unwrap_or_default(), limit: size + 1, ..PageRequest::default() };
        let (state, mut bindings) = self.service.bindings(&caller, page).await?;
        let has_more = bindings.len() > size;
        bindings.truncate(size);

        let last = if has_more { bindings.last() } else { None };
        let next_page_token = last.map(|last| page_token(BINDINGS, &last.username)).unwrap_or_default();
        let log_index = state.applied_index();
        Ok(answer(log_index, v1::ListBindingsResponse { bindings, next_page_token, log_index }))
    }

    async fn set_binding(
        &self,
        request: Request<v1::SetBindingRequest>,
    ) -> Result<Response<v1::SetBindingResponse>, Status> {
        let caller = caller(&request)?;
        let v1::SetBindingRequest { username, name, remove, request_id: id, again, dry_run } = request.into_inner();
        if remove && !name.is_empty() {
            return Err(ApiError::field("name", "it must be empty with remove").into());
        }

        let change = if remove { BindingChange::Remove } else { BindingChange::Bind { name: &name, again } };
        if dry_run {
            self.service.check_binding(&caller, &username, change).await?;
            return Ok(answer(self.service.applied_index(), v1::SetBindingResponse::default()));
        }

        let changed = self.service.set_binding(&caller, request_id(&id)?, &username, change).await?;
        Ok(answer(changed.index, v1::SetBindingResponse { result: Some(result(&changed)) }))
    }

    async fn set_admin_totp(
        &self,
        request: Request<v1::SetAdminTotpRequest>,
    ) -> Result<Response<v1::SetAdminTotpResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let (id, secret) = (request_id(&message.request_id)?, new_secret(&message.secret, message.remove)?);
        let changed = self.service.set_admin_totp(&caller, id, &message.username, secret).await?;
        Ok(answer(changed.index, v1::SetAdminTotpResponse { result: Some(result(&changed)) }))
    }

    async fn set_own_totp(
        &self,
        request: Request<v1::SetOwnTotpRequest>,
    ) -> Result<Response<v1::SetOwnTotpResponse>, Status> {
        let caller = caller(&request)?;
        let v1::SetOwnTotpRequest { current_password, secret, code, request_id: id } = request.into_inner();
        let changed = self.service.set_own_totp(&caller, request_id(&id)?, current_password, &secret, &code).await?;
        Ok(answer(changed.index, v1::SetOwnTotpResponse { result: Some(result(&changed)) }))
    }

    async fn list_authorities(
        &self,
        request: Request<v1::ListAuthoritiesRequest>,
    ) -> Result<Response<v1::ListAuthoritiesResponse>, Status> {
        let (log_index, authorities) = self.service.authorities(&caller(&request)?).await?;
        Ok(answer(log_index, v1::ListAuthoritiesResponse { authorities, log_index }))
    }

    async fn add_authority(
        &self,
        request: Request<v1::AddAuthorityRequest>,
    ) -> Result<Response<v1::AddAuthorityResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let id = request_id(&message.request_id)?;
        let changed = self.service.add_authority(&caller, id, &message.name, &message.public_key).await?;
        Ok(answer(changed.index, v1::AddAuthorityResponse { result: Some(result(&changed)) }))
    }

    async fn remove_authority(
        &self,
        request: Request<v1::RemoveAuthorityRequest>,
    ) -> Result<Response<v1::RemoveAuthorityResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let changed = self.service.remove_authority(&caller, request_id(&message.request_id)?, &message.name).await?;
        Ok(answer(changed.index, v1::RemoveAuthorityResponse { result: Some(result(&changed)) }))
    }

    async fn revoke_certificates(
        &self,
        request: Request<v1::RevokeCertificatesRequest>,
    ) -> Result<Response<v1::RevokeCertificatesResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let id = request_id(&message.request_id)?;
        let changed = self.service.revoke_certificates(&caller, id, &message.authority, &message.certificates).await?;
        Ok(answer(changed.index, v1::RevokeCertificatesResponse { result: Some(result(&changed)) }))
    }
}

fn new_secret(secret: &str, remove: bool) -> Result<Option<&str>, ApiError> {
    if remove && !secret.is_empty() {
        return Err(ApiError::field("secret", "it must be empty with remove"));
    }
    Ok((!remove).then_some(secret))
}
