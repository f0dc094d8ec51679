//! Shows what the directories say about a name, and links a name to the entry that is found.

use flotilla_auth::name;
use flotilla_model::command::DirectoryCommand;
use flotilla_model::{Command, DirectoryLink, KeyFingerprint, Membership, RequestId, State, Status, User};
use flotilla_proto::admin::v1;
use flotilla_session::credentials::directory::{DirectoryVerdict, Finding};

use super::DirectoryLogins;
use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{AppliedChange, Caller};

impl DirectoryLogins<'_> {
    /// Asks the directories that a login under this name would ask, in the same order. It stores nothing.
    pub async fn check_directories(&self, caller: &Caller, login: &str) -> Result<Vec<v1::DirectoryFinding>, ApiError> {
        caller.authorize(Verb::CheckDirectories)?;
        let (state, mut rows) = (self.service.state(false).await?, Vec::new());
        let Some(core) = &self.service.core else { return Ok(rows) };
        let user = name::find_login_user(&state, login);
        for directory in self.service.directories_for(user.map(|user| &**user)) {
            let mut row = v1::DirectoryFinding { directory: directory.name().into(), ..Default::default() };
            match core.look_up(directory, login).await {
                Some(finding) => self.describe_finding(&mut row, &state, finding),
                None => {
                    (row.result, row.reason) = ("not_asked".into(), "it answers only to a credential".into());
                    let keys = user.map(|user| state.accepted_keys(user)).unwrap_or_default();
                    row.keys = keys.iter().map(ToString::to_string).collect();
                }
            }
            let is_last = matches!(row.result.as_str(), "found" | "unavailable");
            rows.push(row);
            if is_last {
                break;
            }
        }
        Ok(rows)
    }

    /// Gives `username` and its files to the entry that `login` finds now. An empty `login` stands for `username`.
    pub async fn link_directory_user(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        login: &str,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::ResetDirectoryUser)?;
        let login = if login.is_empty() { username } else { login };
        let (username, state) = (name::username(username)?, self.service.state(false).await?);
        let not_found =
            || ApiError::field("username", format_args!("no LDAP server of this user has an entry for {login:?}"));
        let core = self.service.core.as_ref().ok_or_else(not_found)?;
        let mut servers = self.service.directories_for(state.user(&username).map(|user| &**user));
        servers.retain(|directory| directory.has_entries());
        for directory in servers {
            match core.look_up(directory, login).await {
                Some(Finding { entry: Some(entry), .. }) => {
                    let link = DirectoryLink { username, directory: directory.name().into(), entry };
                    return self.service.change(caller, id, Command::Directory(DirectoryCommand::Link(link))).await;
                }
                Some(Finding { verdict: Err(why), .. }) => return Err(ApiError::field("username", why)),
                _ => {}
            }
        }
        Err(not_found())
    }

    fn describe_finding(&self, row: &mut v1::DirectoryFinding, state: &State, finding: Finding) {
        (row.entry, row.notes) = (finding.entry.unwrap_or_default(), finding.notes);
        let (result, reason) = match finding.verdict {
            Ok(DirectoryVerdict::Accepted(user)) => {
                self.describe_user(row, &user);
                row.is_new = state.user(&user.username).is_none();
                ("found", String::new())
            }
            Ok(DirectoryVerdict::Refused(why)) => ("refused", why),
            Ok(_) => ("not_asked", "the stored user decides".into()),
            Err(why) => ("unavailable", why),
        };
        (row.result, row.reason) = (result.into(), reason);
    }

    fn describe_user(&self, row: &mut v1::DirectoryFinding, user: &User) {
        row.username = user.username.to_string();
        row.is_enabled = user.status == Status::Enabled;
        row.home_dir = self.service.home_dir(&user.home);
        row.primary_group = user
            .groups
            .iter()
            .filter(|one| one.membership == Membership::Primary)
            .map(|one| one.group.as_str())
            .collect();
        row.groups = user.groups.iter().map(|one| one.group.to_string()).collect();
        row.keys =
            user.public_keys.iter().filter_map(|line| KeyFingerprint::of(line)).map(|key| key.to_string()).collect();
    }
}
