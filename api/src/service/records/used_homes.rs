//! Keeps a new user from getting the files that an earlier user of its name has left.

use std::time::Duration;

use flotilla_model::{GroupSpec, Name, Root, UserSpec, Username, merge};
use tokio::time::timeout;

use super::filesystem::WithSecret;
use super::input::UserInput;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{Caller, Service};

const INSPECTION_TIMEOUT: Duration = Duration::from_secs(5);

impl Service {
    /// Like [`Self::spec`], for a user that an admin creates.
    pub async fn spec_of_new_user(
        &self,
        caller: &Caller,
        username: &Username,
        input: UserInput,
    ) -> Result<WithSecret<UserSpec>, ApiError> {
        let names_home = !input.home_dir.is_empty();
        let spec = self.spec(username, input).await?;
        self.check_unused(caller, username, &spec.record, names_home).await?;
        Ok(spec)
    }

    /// Refuses a home or a mount that the user gets only by its name, unless it is empty. The log alone cannot tell,
    /// because a new cluster may stand on an old storage. A request confirms the files by naming the user's home.
    pub async fn check_unused(
        &self,
        caller: &Caller,
        username: &Username,
        spec: &UserSpec,
        names_home: bool,
    ) -> Result<(), ApiError> {
        caller.authorize(Verb::CreateUser)?;
        let state = self.local_state();

        // Apply answers for a tenant, for a name that is taken, and for groups that do not fit.
        if caller.role.is_some() || state.user(username).is_some() {
            return Ok(());
        }
        let group = |name: &Name| state.record::<GroupSpec>(name).map(|row| &row.spec);
        let Ok(merged) = merge::merge(username, 0, spec, group) else { return Ok(()) };

        // A group's home replaces the named one, which then confirms nothing.
        if names_home && merged.home == spec.home {
            return Ok(());
        }

        let remedy = format!("confirm it with --home-dir {}", self.home_dir(&merged.home));
        if merged.home.path().contains(username.as_str()) {
            self.check_empty(&merged.home, &remedy).await?;
        }
        for mount in merged.rules.mounts.iter() {
            if let Some(root) = state.personal_root(username, merged.role.as_ref(), mount) {
                self.check_empty(&root, &remedy).await?;
            }
        }
        Ok(())
    }

    async fn check_empty(&self, home: &Root, remedy: &str) -> Result<(), ApiError> {
        let Some(core) = self.core.as_ref().filter(|_| !home.is_on_own_store()) else { return Ok(()) };

        let path = self.home_dir(home);
        let problem = match timeout(request_context::cap_timeout(INSPECTION_TIMEOUT), core.has_files(home)).await {
            Ok(Ok(false)) => return Ok(()),
            Ok(Ok(true)) => format!("{path} is not empty, and may hold another's files: move them away"),
            Ok(Err(error)) => format!("this node cannot check that {path} is empty ({error}): try again"),
            Err(_) => format!("the storage does not say whether {path} is empty: try again"),
        };
        Err(ApiError::new(Code::Conflict, format!("home_dir: {problem}, or {remedy}")))
    }
}
