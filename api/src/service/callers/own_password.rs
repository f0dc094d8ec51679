//! Lets admins change their own password. They need no permission, only the current password.

use flotilla_model::command::{Put, WriteCondition};
use flotilla_model::{AdminSpec, Command, RecordKind, Refusal, RequestId, State};

use crate::error::{ApiError, Code};
use crate::service::records::generic::{RecordPolicy, missing};
use crate::service::request::checks::PasswordKind;
use crate::service::{AppliedChange, Caller, Service};

impl Service {
    /// Changes the caller's password, and so revokes all of the caller's login tokens. A wrong `current` password
    /// counts as a failed login. `new` is never read as a hash, which would bypass the minimum length.
    pub async fn change_own_password(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        current: String,
        new: String,
    ) -> Result<AppliedChange, ApiError> {
        let no_admin = || ApiError::invalid(format!("{} has no password: log in as an admin", caller.name));
        let name = caller.admin.as_ref().ok_or_else(no_admin)?;
        let before = self.state(false).await?;
        // A retry gets the original reply, although its `current` password is no longer valid.
        if id.is_some_and(|id| before.answer_of(id).is_some() || before.has_forgotten(id)) {
            return self.change_on(caller, id, |_| Err(Refusal::RequestExpired.into())).await;
        }
        if new.is_empty() || new == current {
            return Err(ApiError::field("new_password", "it must not be empty or equal to the current one"));
        }
        let verified = self.by_password(name.as_str(), current, caller.source).await.map_err(at_current_password)?;
        let password_hash = Some(self.hash(new, PasswordKind::Clear).await.map_err(at_new_password)?);
        let put = |state: &State| {
            let row = state.record::<AdminSpec>(name).ok_or_else(|| missing(RecordKind::Admin, name))?;
            let spec = AdminSpec { password_hash, ..row.spec.clone() };
            Ok(Command::PutAdmin(Put { name: name.clone(), expected: WriteCondition::of(verified.verified), spec }))
        };
        let changed = self.change_on(caller, id, put).await?;
        AdminSpec::warn_between(&before, &self.local_state(), name);
        Ok(changed)
    }
}

/// Reports a wrong password as invalid input, because the caller's token is still valid.
pub(super) fn at_current_password(error: ApiError) -> ApiError {
    if error.code == Code::Unauthenticated { ApiError::field("current_password", "it is wrong") } else { error }
}

fn at_new_password(error: ApiError) -> ApiError {
    error.message.strip_prefix("password: ").map(|why| ApiError::field("new_password", why)).unwrap_or(error)
}
