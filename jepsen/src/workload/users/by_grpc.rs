//! W1's operations over gRPC, with the same results as over REST.

use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;
use tonic::Code;
use uuid::Uuid;

use super::{ADMIN, Client, password};
use crate::admin::{AdminCallError, GrpcFailure};
use crate::check::users::{UserOp, UserReply};

/// The user fields that a gRPC update replaces. This workload's REST updates replace the same fields.
const CHANGED: [&str; 4] = ["password", "status", "description", "permissions"];

impl Client<'_> {
    pub(super) async fn get_by_grpc(&self, node: usize) -> Result<UserReply, AdminCallError> {
        let nothing = |text: String| AdminCallError { definite: true, text };
        let answer = match self.world.fleet.admin(node).user_by_grpc(&self.user, ADMIN).await {
            Ok(answer) => answer,
            Err(refused) if refused.code == Code::NotFound => return Ok(UserReply::Absent { index: refused.index }),
            Err(refused) => return Err(nothing(AdminCallError::from(refused).text)),
        };
        let user = answer.user.ok_or_else(|| nothing("an answer without a user".into()))?;
        let value = user.description.parse().map_err(|_| nothing(format!("{user:?} has no value")))?;
        let enabled = user.status() == v1::UserStatus::Enabled;
        Ok(UserReply::Found { value, enabled, revision: user.revision, index: answer.log_index })
    }

    pub(super) async fn change_by_grpc(
        &self,
        ask: &UserOp,
        node: usize,
        id: Uuid,
    ) -> Result<UserReply, AdminCallError> {
        let (admin, request_id) = (self.world.fleet.admin(node), id.to_string());
        let result = match ask {
            UserOp::Create { value, enabled, .. } => {
                let (user, password) = (Some(self.record(*value, *enabled)), Some(password(*value)));
                let create = v1::CreateUserRequest { user, password, request_id, ..Default::default() };
                admin.create_by_grpc(create, ADMIN).await.map(|done| done.result)
            }
            UserOp::Update { value, enabled, expect, .. } => {
                let update = v1::UpdateUserRequest {
                    user: Some(self.record(*value, *enabled)),
                    update_mask: Some(FieldMask { paths: CHANGED.map(str::to_owned).into() }),
                    password: Some(password(*value)),
                    expected_revision: *expect,
                    request_id,
                };
                admin.update_by_grpc(update, ADMIN).await.map(|done| done.result)
            }
            UserOp::Delete { expect, .. } => {
                let (username, expected_revision) = (self.user.clone(), *expect);
                let delete = v1::DeleteUserRequest { username, expected_revision, request_id, may_return: false };
                admin.delete_by_grpc(delete, ADMIN).await.map(|done| done.result)
            }
            UserOp::Get { .. } | UserOp::Login { .. } => unreachable!("these change nothing"),
        };
        match result {
            Ok(result) => Ok(UserReply::Done { index: result.unwrap_or_default().log_index }),
            Err(refused) => classify_failure(refused),
        }
    }

    fn record(&self, value: u64, enabled: bool) -> v1::User {
        let status = if enabled { v1::UserStatus::Enabled } else { v1::UserStatus::Disabled };
        v1::User {
            username: self.user.clone(),
            status: status.into(),
            permissions: [("/".to_owned(), v1::Permissions { names: vec!["*".into()] })].into(),
            description: value.to_string(),
            ..v1::User::default()
        }
    }
}

/// Converts the gRPC errors for a missing user, an existing user and a stale revision into ordinary replies, if the
/// call certainly had no effect. All other failures stay errors.
fn classify_failure(refused: GrpcFailure) -> Result<UserReply, AdminCallError> {
    match refused.code {
        Code::NotFound if refused.definite => Ok(UserReply::Absent { index: refused.index }),
        Code::AlreadyExists if refused.definite => Ok(UserReply::Exists),
        Code::Aborted if refused.definite => Ok(UserReply::Stale),
        _ => Err(refused.into()),
    }
}
