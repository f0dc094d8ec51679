//! Confines a change of a user to the caller's role. The state machine decides, and this supplies the facts.

use std::time::Duration;

use flotilla_model::command::{InspectedTenantChange, TenantChange, UserChange, WithFilesystem};
use flotilla_model::level::REMEMBERS;
use flotilla_model::{Command, Root, State};

use super::{Caller, Service, request_context};
use crate::error::{ApiError, Code};

const INSPECTION_TIMEOUT: Duration = Duration::from_secs(5);

impl Service {
    /// Returns the command that makes a change within the caller's role.
    pub(super) async fn user_command(
        &self,
        caller: &Caller,
        change: UserChange,
        sealed: Option<Vec<u8>>,
    ) -> Result<Command, ApiError> {
        match (caller.role.clone(), sealed) {
            (Some(role), None) => self.tenant_command(TenantChange { role, change }).await,
            // Stored keys, or the node's own, could give access to other tenants' files.
            (Some(_), Some(_)) => {
                Err(ApiError::new(Code::Forbidden, "filesystem: only an admin without a role sets it"))
            }
            (None, Some(sealed)) => Ok(Command::WithFilesystem(WithFilesystem { change, sealed })),
            (None, None) => Ok(change.into()),
        }
    }

    /// Adds whether a claimed home is empty, because the log knows nothing of files that other programs put there.
    async fn tenant_command(&self, change: TenantChange) -> Result<Command, ApiError> {
        let state = self.local_state();
        let home = claimed_home(&state, &change.change).filter(|_| state.feature_level() >= REMEMBERS);
        let Some((home, core)) = home.zip(self.core.as_ref()) else { return Ok(Command::ChangeOfRole(change)) };
        let inspection = tokio::time::timeout(request_context::cap_timeout(INSPECTION_TIMEOUT), core.has_files(home));
        let Ok(Ok(has_files)) = inspection.await else {
            let text = format!(
                "home_dir: this node cannot check that {home} is empty: try again, or ask an admin without a role"
            );
            return Err(ApiError::new(Code::Conflict, text));
        };
        Ok(Command::ChangeOfRoleSeen(InspectedTenantChange {
            change,
            free_at: (!has_files).then_some(state.applied_index()),
        }))
    }
}

/// Returns the home that a change assigns, if it is the user's default folder and nobody's home yet. A tenant can claim
/// no other folder outside the homes of its users.
fn claimed_home<'a>(state: &State, change: &'a UserChange) -> Option<&'a Root> {
    let home = match change {
        UserChange::Create(create) => &create.spec.home,
        UserChange::Replace(replace) => &replace.spec.home,
        UserChange::Update(update) => update.patch.home.as_ref()?,
        UserChange::Delete(_) => return None,
    };
    let has_user = state.account_by_root(home).is_some_and(|row| state.users_of_account(row.id).next().is_some());
    (home.path() == change.username().as_str() && !has_user).then_some(home)
}
