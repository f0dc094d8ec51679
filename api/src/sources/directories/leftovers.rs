//! Lists and settles the groups and keys that a directory gave, so that it can go on with `credentials_only`.

use flotilla_auth::name;
use flotilla_model::command::SettleLeftovers;
use flotilla_model::{Command, KeyFingerprint, RequestId, State, User};
use flotilla_proto::admin::v1;

use super::DirectoryLogins;
use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{AppliedChange, Caller};

/// The number of users that one page examines.
const PAGE: usize = 1_000;

impl DirectoryLogins<'_> {
    /// Returns the users of one page who have leftovers of `directory`. The page begins after the name `after`.
    pub async fn leftovers(
        &self,
        caller: &Caller,
        directory: &str,
        after: &str,
    ) -> Result<v1::ListLeftoversResponse, ApiError> {
        caller.authorize(Verb::CheckDirectories)?;

        // An empty list for a misspelled name would say that the switch is safe to set.
        if self.service.directories_for(None).iter().all(|one| one.name() != directory || !one.has_entries()) {
            return Err(ApiError::field("directory", format_args!("this node has no LDAP directory {directory:.64}")));
        }

        let after = if after.is_empty() { None } else { Some(name::username(after)?) };
        let state = self.service.state(false).await?;
        let page = Vec::from_iter(state.users_after(after.as_ref()).take(PAGE));

        let checked = page.iter().filter(|user| user.rules.checked_by == directory);
        let users = checked.filter_map(|user| describe(&state, user)).collect();
        let next_after = page.get(PAGE - 1).map(|last| last.username.to_string()).unwrap_or_default();
        Ok(v1::ListLeftoversResponse { users, next_after })
    }

    /// Makes a user's leftovers an admin's, or removes them.
    pub async fn settle_leftovers(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        adopts: bool,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::ResetDirectoryUser)?;
        let command = SettleLeftovers { username: name::username(username)?, adopts };
        self.service.change(caller, id, Command::SettleLeftovers(command)).await
    }
}

fn describe(state: &State, user: &User) -> Option<v1::Leftovers> {
    let leftovers = Some(state.leftovers(user)).filter(|found| !found.is_empty())?;
    Some(v1::Leftovers {
        username: user.username.to_string(),
        groups: leftovers.groups.iter().map(|one| one.group.to_string()).collect(),
        keys: leftovers.keys.iter().filter_map(|line| KeyFingerprint::of(line)).map(|key| key.to_string()).collect(),
        restricted: state.restricted_by_leftovers(user).into_iter().map(String::from).collect(),
    })
}
