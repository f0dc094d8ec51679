//! The gRPC service `Membership`, which manages nodes, leadership and SSH host keys.

use flotilla_model::NodeId;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::membership_server::Membership;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, request_id, result};
use crate::service::AppliedChange;
use crate::service::nodes::vault::{HostKeyView, ImportedHostKeys};

#[flotilla_macros::async_impl]
impl Membership for GrpcAdapter {
    async fn create_join_token(
        &self,
        request: Request<v1::CreateJoinTokenRequest>,
    ) -> Result<Response<v1::CreateJoinTokenResponse>, Status> {
        let caller = caller(&request)?;
        let v1::CreateJoinTokenRequest { hash, life_seconds, request_id: id } = request.into_inner();
        let made = self.service.create_join_token(&caller, request_id(&id)?, &hash, life_seconds).await?;
        let message = v1::CreateJoinTokenResponse {
            result: Some(result(&made.changed)),
            cluster_id: made.cluster_id,
            ca_fingerprint: made.ca_fingerprint.to_vec(),
            addresses: made.addresses,
        };
        Ok(answer(made.changed.index, message))
    }

    async fn transfer_leadership(
        &self,
        request: Request<v1::TransferLeadershipRequest>,
    ) -> Result<Response<v1::TransferLeadershipResponse>, Status> {
        let caller = caller(&request)?;
        let node = request.into_inner().node;
        let leader = self.service.transfer_leadership(&caller, (node > 0).then_some(NodeId(node))).await?;
        Ok(answer(self.service.applied_index(), v1::TransferLeadershipResponse { leader: leader.0 }))
    }

    async fn drain_node(
        &self,
        request: Request<v1::DrainNodeRequest>,
    ) -> Result<Response<v1::DrainNodeResponse>, Status> {
        let caller = caller(&request)?;
        self.service.drain_node(&caller, NodeId(request.into_inner().node)).await?;
        Ok(answer(self.service.applied_index(), v1::DrainNodeResponse {}))
    }

    async fn remove_node(
        &self,
        request: Request<v1::RemoveNodeRequest>,
    ) -> Result<Response<v1::RemoveNodeResponse>, Status> {
        let caller = caller(&request)?;
        let v1::RemoveNodeRequest { node, request_id: id, keep_join_secret } = request.into_inner();
        let removed = self.service.remove_node(&caller, request_id(&id)?, NodeId(node), keep_join_secret).await?;
        let message =
            v1::RemoveNodeResponse { result: Some(result(&removed.changed)), gone: removed.gone, notes: removed.notes };
        Ok(answer(removed.changed.index, message))
    }

    async fn list_host_keys(
        &self,
        request: Request<v1::ListHostKeysRequest>,
    ) -> Result<Response<v1::ListHostKeysResponse>, Status> {
        let (log_index, keys) = self.service.list_host_keys(&caller(&request)?).await?;
        let host_keys = keys.into_iter().map(Into::into).collect();
        Ok(answer(log_index, v1::ListHostKeysResponse { host_keys, log_index }))
    }

    async fn rotate_host_keys(
        &self,
        request: Request<v1::RotateHostKeysRequest>,
    ) -> Result<Response<v1::RotateHostKeysResponse>, Status> {
        let caller = caller(&request)?;
        let id = request_id(&request.into_inner().request_id)?;
        Ok(replaced(self.service.replace_host_keys(&caller, id, None).await?))
    }

    async fn import_host_keys(
        &self,
        request: Request<v1::ImportHostKeysRequest>,
    ) -> Result<Response<v1::RotateHostKeysResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ImportHostKeysRequest { private_keys, only, allow_rsa, request_id: id } = request.into_inner();
        let imported =
            ImportedHostKeys { private_keys: private_keys.into_iter().map(Into::into).collect(), only, allow_rsa };
        Ok(replaced(self.service.replace_host_keys(&caller, request_id(&id)?, Some(imported)).await?))
    }

    async fn add_host_keys(
        &self,
        request: Request<v1::AddHostKeysRequest>,
    ) -> Result<Response<v1::RotateHostKeysResponse>, Status> {
        let caller = caller(&request)?;
        let v1::AddHostKeysRequest { types, request_id: id } = request.into_inner();
        Ok(replaced(self.service.add_host_keys(&caller, request_id(&id)?, types).await?))
    }

    async fn retire_host_keys(
        &self,
        request: Request<v1::RetireHostKeysRequest>,
    ) -> Result<Response<v1::RotateHostKeysResponse>, Status> {
        let caller = caller(&request)?;
        let v1::RetireHostKeysRequest { fingerprints, force, request_id: id } = request.into_inner();
        Ok(replaced(self.service.retire_host_keys(&caller, request_id(&id)?, fingerprints, force).await?))
    }
}

fn replaced((changed, keys): (AppliedChange, Vec<HostKeyView>)) -> Response<v1::RotateHostKeysResponse> {
    let host_keys = keys.into_iter().map(Into::into).collect();
    answer(changed.index, v1::RotateHostKeysResponse { result: Some(result(&changed)), host_keys })
}
