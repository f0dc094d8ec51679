//! The gRPC service `Logins`, which lists refused logins and banned addresses, and keeps the block and safe lists.

use flotilla_model::{Ban, BanMode, BanSpec, Cidr};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::logins_server::Logins;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, is_stale, page_size, request_id, result};
use crate::error::ApiError;
use crate::service::activity::logins::LoginFilter;
use crate::service::records::bans::parse_range;

#[flotilla_macros::async_impl]
impl Logins for GrpcAdapter {
    async fn list_refused_logins(
        &self,
        request: Request<v1::ListRefusedLoginsRequest>,
    ) -> Result<Response<v1::ListRefusedLoginsResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ListRefusedLoginsRequest { username, address, since, page_size: size, consistency } =
            request.into_inner();
        let (size, stale) = (page_size(size)?, is_stale(consistency)?);
        let report = self.service.refused_logins(&caller, &LoginFilter { username, address, since }, stale).await?;
        let message = report.into_message(size);
        Ok(answer(self.service.applied_index(), message))
    }

    async fn list_held_addresses(
        &self,
        request: Request<v1::ListHeldAddressesRequest>,
    ) -> Result<Response<v1::ListHeldAddressesResponse>, Status> {
        let stale = is_stale(request.get_ref().consistency)?;
        let report = self.service.banned_addresses(&caller(&request)?, stale).await?;
        let message = report.into_message();
        Ok(answer(self.service.applied_index(), message))
    }

    async fn release_address(
        &self,
        request: Request<v1::ReleaseAddressRequest>,
    ) -> Result<Response<v1::ReleaseAddressResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ReleaseAddressRequest { address, request_id: request } = request.into_inner();
        let changed = self.service.release_address(&caller, request_id(&request)?, &address).await?;
        Ok(answer(changed.index, v1::ReleaseAddressResponse { result: Some(result(&changed)) }))
    }

    async fn list_bans(&self, request: Request<v1::ListBansRequest>) -> Result<Response<v1::ListBansResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ListBansRequest { page_size: size, page_token, consistency } = request.into_inner();
        let after = (!page_token.is_empty()).then(|| parse_range("page_token", &page_token)).transpose()?;
        let state = self.service.ban_lists(&caller, is_stale(consistency)?).await?;
        let mut entries = state.list_entries(after);
        let bans = Vec::from_iter(entries.by_ref().take(page_size(size)?).map(|entry| ban_message(entry)));
        let next_page_token = entries.next().and(bans.last()).map(|last| last.address.clone()).unwrap_or_default();
        Ok(answer(state.applied_index(), v1::ListBansResponse { bans, next_page_token }))
    }

    async fn put_ban(&self, request: Request<v1::PutBanRequest>) -> Result<Response<v1::PutBanResponse>, Status> {
        let caller = caller(&request)?;
        let v1::PutBanRequest { ban, request_id: request, add } = request.into_inner();
        let (range, spec) = list_entry(ban)?;
        let changed = match add {
            true => self.service.add_ban(&caller, request_id(&request)?, range, spec).await?,
            false => self.service.put_ban(&caller, request_id(&request)?, range, None, spec).await?,
        };
        Ok(answer(changed.index, v1::PutBanResponse { result: Some(result(&changed)) }))
    }

    async fn delete_ban(
        &self,
        request: Request<v1::DeleteBanRequest>,
    ) -> Result<Response<v1::DeleteBanResponse>, Status> {
        let caller = caller(&request)?;
        let v1::DeleteBanRequest { address, request_id: request } = request.into_inner();
        let range = parse_range("address", &address)?;
        let changed = self.service.delete_ban(&caller, request_id(&request)?, range, None).await?;
        Ok(answer(changed.index, v1::DeleteBanResponse { result: Some(result(&changed)) }))
    }
}

pub(super) fn list_entry(ban: Option<v1::Ban>) -> Result<(Cidr, BanSpec), ApiError> {
    let v1::Ban { address, safe, protocols, description, .. } = ban.unwrap_or_default();
    let spec = BanSpec { mode: if safe { BanMode::Safe } else { BanMode::Block }, protocols, description };
    Ok((parse_range("address", &address)?, spec))
}

fn ban_message(entry: &Ban) -> v1::Ban {
    v1::Ban {
        address: entry.range.to_string(),
        safe: entry.spec.mode == BanMode::Safe,
        protocols: entry.spec.protocols.clone(),
        description: entry.spec.description.clone(),
        author: entry.author.clone(),
        updated_at: entry.updated_at,
    }
}
