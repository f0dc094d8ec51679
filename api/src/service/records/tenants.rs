//! Confines a change of a user to the caller's role, and finds out which former homes are empty. The state machine
//! decides, and this supplies the facts.

use std::time::Duration;

use flotilla_model::command::{InspectedTenantChange, ReleaseHome, TenantChange, UserChange, WithFilesystem};
use flotilla_model::{Command, CommandId, Root, State};

use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{Caller, Service};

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

    /// Releases the empty former homes that `command` needs. Apply refuses `command` if one stays in its way.
    pub(in crate::service) async fn release_empty_homes(&self, caller: &Caller, command: &Command) {
        for release in self.releases(command).await {
            let timeout = request_context::cap_timeout(INSPECTION_TIMEOUT);
            if self.cluster.submit(CommandId::Unnumbered, &caller.actor(), release, timeout).await.is_err() {
                return;
            }
        }
    }

    /// Returns a command for each former home of another role that `command` would give out, and that is empty.
    pub(crate) async fn releases(&self, command: &Command) -> Vec<Command> {
        let (state, mut releases) = (self.local_state(), Vec::new());
        let Some(core) = &self.core else { return releases };
        for (home, role) in state.homes_to_inspect(command) {
            let timeout = request_context::cap_timeout(INSPECTION_TIMEOUT);
            let inspection = tokio::time::timeout(timeout, core.has_files(&home)).await;
            match inspection {
                Ok(Ok(false)) => {
                    releases.push(Command::ReleaseHome(ReleaseHome { home, role, free_at: state.applied_index() }));
                }
                Ok(_) => {}
                Err(_) => break,
            }
        }
        releases
    }

    /// Adds whether a claimed home is empty, because the log knows nothing of files that other programs put there.
    async fn tenant_command(&self, change: TenantChange) -> Result<Command, ApiError> {
        if let UserChange::Create(create) = &change.change {
            super::user_names::check_for_tenant(&*self.state(false).await?, create)?;
        }

        let state = self.local_state();
        let home = claimed_home(&state, &change.change);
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
