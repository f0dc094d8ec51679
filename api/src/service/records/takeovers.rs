//! Takes a user from the import or the directory that writes it.

use flotilla_model::{Command, RequestId, Status};

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::request::request_context;
use crate::service::{AppliedChange, Caller, Service};

impl Service {
    /// Makes admins the only writers of a user. The response warns of what its source no longer does.
    pub async fn take_over_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::ResetDirectoryUser)?;

        let username = flotilla_auth::name::username(username)?;
        let before = self.state(false).await?;
        let changed = self.change(caller, id, Command::TakeOverUser(username.clone())).await?;

        if before.user(&username).is_some_and(|user| before.directory_writes(user)) {
            request_context::warn(format!(
                "the directory of {username} now only checks its credentials, and no longer revokes a group or a key. \
                 `directory reset NAME` hands the user back"
            ));
        } else {
            request_context::warn(format!(
                "the row of {username} no longer revokes anything, even if it is disabled or deleted. An import with \
                 `--overwrite NAME` takes the user back"
            ));
        }
        if self.local_state().user(&username).is_some_and(|user| user.status == Status::Disabled) {
            request_context::warn(format!("user {username} stays disabled until you enable it"));
        }
        Ok(changed)
    }
}
