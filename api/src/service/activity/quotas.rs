//! Reads users' storage usage, and requests scans that recount it. Quota limits are set by updating the user.

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::AccountCommand;
use flotilla_model::{Account, Command, RequestId, State, User, Username};
use flotilla_proto::admin::v1;
use flotilla_proto::convert;

use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::records::users::MAX_PAGE;
use crate::service::{AppliedChange, Caller, Service};

impl Service {
    /// Returns a user and the usage record of the user's home folder. The latter is `None` before the folder's first
    /// use.
    pub async fn quota(
        &self,
        caller: &Caller,
        username: &str,
        stale: bool,
    ) -> Result<(Arc<State>, Arc<User>, Option<Arc<Account>>), ApiError> {
        caller.authorize(Verb::GetQuota)?;
        let (state, user) = self.find(caller, username, stale).await?;
        let account = state.account(user.account).cloned();
        Ok((state, user, account))
    }

    /// Requests a scan that recounts the usage of the user's home folder, even while the folder is in use. With
    /// `force`, the scan starts even if a node that lost its lease may still be writing.
    pub async fn request_scan(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        force: bool,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::ScanQuota)?;
        let name = name::username(username)?;
        let want = |state: &State| {
            let account = visible_user(caller, state, &name)?.account;
            Ok(Command::Account(AccountCommand::WantScan { account, force }))
        };
        self.change_on(caller, id, want).await
    }

    /// Lists the users whose home folders have a pending or running usage scan.
    pub async fn scans(&self, caller: &Caller) -> Result<(Arc<State>, Vec<Arc<User>>), ApiError> {
        caller.authorize(Verb::ListScans)?;
        let state = self.state(false).await?;
        let caller = caller.clone();
        // A walk over a million accounts would hold up other tasks.
        let walk = tokio::task::spawn_blocking(move || {
            let wanting = state.accounts().filter(|account| state.wants_scan(account) || account.scan.is_some());
            let users = wanting
                .flat_map(|account| state.users_of_account(account.id))
                .filter(|user| caller.sees(user))
                .take(MAX_PAGE)
                .cloned()
                .collect();
            (state, users)
        });
        walk.await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
    }

    /// Returns a user's limits and usage as an API message.
    pub fn quota_message(&self, state: &State, user: &User) -> v1::Quota {
        convert::quota(state, user, self.home_dir(&user.home))
    }

    pub(in crate::service) async fn find(
        &self,
        caller: &Caller,
        username: &str,
        stale: bool,
    ) -> Result<(Arc<State>, Arc<User>), ApiError> {
        let name = name::username(username)?;
        let state = self.state(stale).await?;
        let user = visible_user(caller, &state, &name)?;
        Ok((state, user))
    }
}

fn visible_user(caller: &Caller, state: &State, name: &Username) -> Result<Arc<User>, ApiError> {
    let missing = || ApiError::not_found(format!("user {name} does not exist")).at_state(state);
    state.user(name).filter(|user| caller.sees(user)).cloned().ok_or_else(missing)
}
