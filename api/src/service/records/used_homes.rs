//! Keeps a new user from getting the files that an earlier user of its name has left.

use std::time::Duration;

use flotilla_model::{GroupSpec, Name, UserSpec, Username, merge};
use tokio::time::timeout;

use super::filesystem::WithSecret;
use super::input::UserInput;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{Caller, Service};

const INSPECTION_TIMEOUT: Duration = Duration::from_secs(5);

impl Service {
    /// Like [`Self::spec`], for a user that an admin creates. A `home_dir` confirms the files that are there.
    pub async fn spec_of_new_user(
        &self,
        caller: &Caller,
        username: &Username,
        input: UserInput,
    ) -> Result<WithSecret<UserSpec>, ApiError> {
        let has_default_home = input.home_dir.is_empty();
        let spec = self.spec(username, input).await?;
        if has_default_home {
            self.check_default_home(caller, username, &spec.record).await?;
        }
        Ok(spec)
    }

    /// Refuses a home that the user gets only by its name, unless it is empty. The log alone cannot tell, because a new
    /// cluster may stand on an old storage.
    pub async fn check_default_home(
        &self,
        caller: &Caller,
        username: &Username,
        spec: &UserSpec,
    ) -> Result<(), ApiError> {
        caller.authorize(Verb::CreateUser)?;
        let state = self.local_state();

        // Apply answers for a tenant, for a name that is taken, and for groups that do not fit.
        let Some(core) = self.core.as_ref().filter(|_| caller.role.is_none() && state.user(username).is_none()) else {
            return Ok(());
        };
        let group = |name: &Name| state.record::<GroupSpec>(name).map(|row| &row.spec);
        let Ok(UserSpec { home, .. }) = merge::merge(username, 0, spec, group) else {
            return Ok(());
        };
        if home.is_on_own_store() || !home.path().contains(username.as_str()) {
            return Ok(());
        }

        let path = self.home_dir(&home);
        let problem = match timeout(request_context::cap_timeout(INSPECTION_TIMEOUT), core.has_files(&home)).await {
            Ok(Ok(false)) => return Ok(()),
            Ok(Ok(true)) => format!("{path} is not empty, and may hold another's files: move them away"),
            Ok(Err(error)) => format!("this node cannot check that {path} is empty ({error}): try again"),
            Err(_) => format!("the storage does not say whether {path} is empty: try again"),
        };
        Err(ApiError::new(Code::Conflict, format!("home_dir: {problem}, or confirm that home with --home-dir")))
    }
}
