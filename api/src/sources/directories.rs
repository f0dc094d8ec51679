//! Lists the directories that check logins, and hands edited users back to them.

mod answer;
mod bounds;
mod checked_only;
mod credentials;
mod disputes;
mod identity;
mod look_up;
mod round;
mod user_json;

use std::collections::BTreeMap;

use flotilla_model::command::DirectoryCommand;
use flotilla_model::{Command, Name, RequestId, State, User};
use flotilla_proto::admin::v1;
use flotilla_session::credentials::directory::MonitoredDirectory;

pub use self::answer::{Answer, Entry};
pub use self::bounds::DirectoryBounds;
pub use self::round::AnswerOutcome;
pub(super) use self::user_json::denials_for_limits;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::{AppliedChange, Caller, Service};

const MAX_EDITED_USERS: usize = 100;

/// Stores the directories' answers as users, and lets admins inspect and link them.
pub struct DirectoryLogins<'a> {
    service: &'a Service,
}

impl<'a> DirectoryLogins<'a> {
    pub fn new(service: &'a Service) -> Self {
        DirectoryLogins { service }
    }

    /// Returns this node's directories in their order, and then those that only users name.
    pub async fn directories(&self, caller: &Caller) -> Result<Vec<v1::Directory>, ApiError> {
        caller.authorize(Verb::ListUsers)?;
        let (state, core, caller) = (self.service.state(false).await?, self.service.core.clone(), caller.clone());
        let walk = move || list(&state, core.as_ref().map_or(&[], |core| core.directories()), &caller);
        tokio::task::spawn_blocking(walk).await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
    }

    /// Hands a user and its held fields to its directory.
    pub async fn reset_directory_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::ResetDirectoryUser)?;
        let username = flotilla_auth::name::username(username)?;
        let state = self.service.state(false).await?;

        let user = state.user(&username).filter(|user| !user.rules.checked_by.is_empty());
        let directory = user.map(|user| self.service.directories_for(Some(user)).into_iter().next());
        let fields = match directory {
            // Apply refuses this.
            None => None,
            Some(Some(directory)) if directory.creates_users() => directory.written_fields(),
            Some(Some(_)) => {
                let why = "its directory only checks credentials, so it has nothing to reset";
                return Err(ApiError::field("username", why));
            }
            // A hook writes all fields. The fields of LDAP or Tahoe depend on the section that this node lacks.
            Some(None) if user.is_some_and(|user| !state.is_of_server(user)) => None,
            Some(None) => return Err(ApiError::field("username", "this node lacks its directory")),
        };

        let fields = fields.map(|fields| fields.iter().map(ToString::to_string).collect());
        let command = state.directory_command(DirectoryCommand::Release { username, fields });
        self.service.change(caller, id, Command::Directory(command)).await
    }

    /// Returns the column of each field, if an import has the directory's name.
    pub fn import_columns(&self, directory: &str) -> Option<BTreeMap<String, String>> {
        let source = Name::parse(directory).ok()?;
        Some(self.service.local_state().source_columns(&source)?.columns.clone())
    }
}

fn list(state: &State, configured: &[MonitoredDirectory], caller: &Caller) -> Vec<v1::Directory> {
    let mut rows: Vec<_> = configured.iter().map(|one| describe(one, caller)).collect();
    let mut missing = BTreeMap::new();
    for user in state.users_after(None).filter(|user| caller.sees(user)) {
        let name = &user.rules.checked_by;
        let absent = || v1::Directory { name: name.clone(), state: "missing".into(), ..Default::default() };
        match configured.iter().position(|one| one.directory.checks(user)) {
            Some(at) => count(&mut rows[at], state, user, configured[at].directory.written_fields()),
            None if name.is_empty() => {}
            None => count(missing.entry(name).or_insert_with(absent), state, user, Some(&[])),
        }
    }
    rows.into_iter().chain(missing.into_values()).collect()
}

fn describe(monitored: &MonitoredDirectory, caller: &Caller) -> v1::Directory {
    let health = monitored.health();
    // An error may name another tenant's user.
    let failure = health.last_failure.filter(|_| caller.role.is_none());
    let (failed_at, last_error) = failure.map(|failure| (failure.at, failure.error)).unwrap_or_default();
    v1::Directory {
        name: monitored.directory.name().into(),
        kind: monitored.directory.kind().into(),
        state: health.answers.map_or("unused", |answers| if answers { "ok" } else { "failing" }).into(),
        last_error,
        failed_at,
        ..Default::default()
    }
}

fn count(row: &mut v1::Directory, state: &State, user: &User, written: Option<&[&str]>) {
    row.users += 1;
    if row.edited_users.len() < MAX_EDITED_USERS && state.directory_writes(user) {
        let fields: Vec<_> = state.held_from_directory(user, written).into_iter().map(String::from).collect();
        if !fields.is_empty() {
            row.edited_users.push(v1::EditedUser { username: user.username.to_string(), fields });
        }
    }
}
