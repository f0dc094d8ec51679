//! User and quota calls over gRPC. As with REST, each call opens a new connection.

use std::time::Duration;

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::quotas_client::QuotasClient;
use flotilla_proto::admin::v1::users_client::UsersClient;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};
use tonic_types::StatusExt;

use super::{Admin, AdminCallError};

/// A failed gRPC call.
#[derive(Clone, Debug)]
pub struct GrpcFailure {
    pub code: Code,
    /// Whether the call certainly has no effect, now or later.
    pub definite: bool,
    /// The log index of the state on which the server based its decision.
    pub index: Option<u64>,
    pub text: String,
}

impl From<GrpcFailure> for AdminCallError {
    fn from(refused: GrpcFailure) -> AdminCallError {
        AdminCallError { definite: refused.definite, text: format!("{:?} {}", refused.code, refused.text) }
    }
}

impl GrpcFailure {
    /// Converts a gRPC status into a failure. A status without error details comes from tonic instead of the server, so
    /// the request may still have taken effect.
    fn of(status: &Status) -> GrpcFailure {
        let details = status.get_error_details();
        let fact = |name: &str| details.error_info().and_then(|info| info.metadata.get(name).cloned());
        GrpcFailure {
            code: status.code(),
            definite: fact("definite").is_some_and(|text| text == "true"),
            index: fact("log_index").and_then(|text| text.parse().ok()),
            text: status.message().to_owned(),
        }
    }
}

impl Admin {
    pub async fn user_by_grpc(&self, username: &str, limit: Duration) -> Result<v1::GetUserResponse, GrpcFailure> {
        let request = v1::GetUserRequest { username: username.to_owned(), consistency: 0 };
        self.ask(request, limit, async |channel, request| UsersClient::new(channel).get_user(request).await).await
    }
    pub async fn create_by_grpc(
        &self,
        ask: v1::CreateUserRequest,
        limit: Duration,
    ) -> Result<v1::UserChange, GrpcFailure> {
        self.ask(ask, limit, async |channel, request| UsersClient::new(channel).create_user(request).await).await
    }
    pub async fn update_by_grpc(
        &self,
        ask: v1::UpdateUserRequest,
        limit: Duration,
    ) -> Result<v1::UserChange, GrpcFailure> {
        self.ask(ask, limit, async |channel, request| UsersClient::new(channel).update_user(request).await).await
    }
    pub async fn delete_by_grpc(
        &self,
        ask: v1::DeleteUserRequest,
        limit: Duration,
    ) -> Result<v1::DeleteUserResponse, GrpcFailure> {
        self.ask(ask, limit, async |channel, request| UsersClient::new(channel).delete_user(request).await).await
    }
    /// Returns the usage and scan status of a user's account.
    pub async fn quota(&self, username: &str, limit: Duration) -> Result<v1::Quota, GrpcFailure> {
        let request = v1::GetQuotaRequest { username: username.to_owned(), consistency: 0 };
        let call = async |channel, request| QuotasClient::new(channel).get_quota(request).await;
        Ok(self.ask(request, limit, call).await?.quota.unwrap_or_default())
    }

    /// Connects and makes one gRPC call. If connecting fails, the error states that the call certainly had no effect.
    async fn ask<Q, A>(
        &self,
        ask: Q,
        limit: Duration,
        call: impl AsyncFnOnce(Channel, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, GrpcFailure> {
        let failed =
            |definite: bool, text: String| GrpcFailure { code: Code::Unavailable, definite, index: None, text };
        let end = tokio::time::Instant::now() + limit;
        let endpoint = Endpoint::from_shared(format!("http://{}", self.address));
        let endpoint = endpoint.map_err(|error| failed(true, error.to_string()))?;
        let connected = tokio::time::timeout_at(end, endpoint.connect()).await;
        let channel = match connected {
            Ok(Ok(channel)) => channel,
            Ok(Err(error)) => return Err(failed(true, format!("no connection: {error}"))),
            Err(_) => return Err(failed(true, format!("no connection within {limit:?}"))),
        };
        let bearer: MetadataValue<Ascii> =
            format!("Bearer {}", self.token).parse().map_err(|_| failed(true, "the token is not ASCII".into()))?;
        let mut request = Request::new(ask);
        request.metadata_mut().insert("authorization", bearer);
        match tokio::time::timeout_at(end, call(channel, request)).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(GrpcFailure::of(&status)),
            Err(_) => Err(failed(false, format!("no answer within {limit:?}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use tonic_types::ErrorDetails;

    use super::*;

    #[test]
    fn only_a_server_that_says_so_makes_a_failure_certain() {
        let told = |definite: &str| {
            let facts = HashMap::from([("definite".into(), definite.into()), ("log_index".into(), "7".into())]);
            let details = ErrorDetails::with_error_info("NOT_FOUND", "flotilla", facts);
            GrpcFailure::of(&Status::with_error_details(Code::NotFound, "gone", details))
        };
        assert_eq!((told("true").definite, told("true").index), (true, Some(7)));
        assert!(!told("false").definite);
        assert!(!GrpcFailure::of(&Status::unavailable("the connection broke")).definite);
    }
}
