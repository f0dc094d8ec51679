//! Replaces a user's password, also for admins who may change nothing else.

use std::sync::Arc;

use flotilla_model::command::{UpdateUser, UserChange};
use flotilla_model::{RequestId, User, UserPatch};
use schemars::JsonSchema;
use serde::Deserialize;

use super::setups::SetupDemand;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::request::checks::PasswordKind;
use crate::service::request::retry::{preparation_id, retry_on_mismatch};
use crate::service::{AppliedChange, Caller, Service};

/// A user's new password.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PasswordReset {
    pub password: String,
    /// Whether `password` is `clear` text or a `hash`. The default, `auto`, detects it.
    #[serde(default)]
    pub password_kind: PasswordKind,
    /// The user must change the password in the portal within 7 days, and it opens nothing else. This also needs the
    /// permission demand_setups.
    #[serde(default)]
    pub temporary: bool,
}

impl Service {
    pub async fn reset_password(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        reset: PasswordReset,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::ResetPassword)?;
        if reset.password.is_empty() {
            return Err(ApiError::field("password", "it must not be empty"));
        }

        let hash = self.hash(reset.password, reset.password_kind).await?;
        let patch = UserPatch { password_hash: Some(Some(hash)), ..UserPatch::default() };

        // The demand comes first, so that no failure leaves a temporary password that opens everything.
        if reset.temporary {
            self.resettable_user(caller, username, &patch).await?;
            let demand = SetupDemand { password: true, ..SetupDemand::default() };
            self.set_user_setup(caller, id.map(preparation_id), username, Some(demand)).await?;
        }

        retry_on_mismatch(id, None, |id| self.try_reset(caller, id, username, patch.clone())).await
    }

    async fn try_reset(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        patch: UserPatch,
    ) -> Result<AppliedChange, ApiError> {
        let user = self.resettable_user(caller, username, &patch).await?;
        let update = UpdateUser { username: user.username.clone(), expected_revision: Some(user.revision), patch };
        self.change_user(caller, id, UserChange::Update(update), None).await
    }

    /// A first password opens a new way in, so it needs the permission to change users.
    async fn resettable_user(&self, caller: &Caller, username: &str, patch: &UserPatch) -> Result<Arc<User>, ApiError> {
        let (_, user) = self.find(caller, username, false).await?;
        self.refuse_unused_password(caller, &user.username, patch)?;

        if user.password_hash.is_none() && caller.authorize(Verb::UpdateUser).is_err() {
            let text = format!("{} has no password, and a first one needs the permission edit_users", user.username);
            return Err(ApiError::new(Code::Forbidden, text));
        }
        Ok(user)
    }
}
