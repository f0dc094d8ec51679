//! Makes the folders that a user's permissions name, through the node's session core.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::User;
use flotilla_session::{Core, FolderReport};
use tokio::time::Instant;

use super::users::CreatedUser;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::human::value::sanitize;
use crate::service::request::request_context;
use crate::service::{Caller, Service};

const TIMEOUT: Duration = Duration::from_secs(10);

impl Service {
    /// Adds the node's session core, through which the service reaches users' homes.
    pub fn with_core(self, core: Arc<Core>) -> Service {
        Service { core: Some(core), ..self }
    }

    /// Makes the missing folders of a user, and returns them. It can be repeated, also after a failure.
    pub async fn make_folders(&self, caller: &Caller, username: &str) -> Result<Vec<String>, ApiError> {
        caller.authorize(Verb::UpdateUser)?;
        let (_, user) = self.find(caller, username, false).await?;
        self.make_folders_of(caller, &user).await
    }

    /// Makes the folders of a user that the caller has just created, and returns whether they all exist. A failure
    /// becomes a warning of the response, because the user stays.
    pub async fn make_first_folders(&self, caller: &Caller, created: &CreatedUser) -> bool {
        let made = self.make_folders_of(caller, &created.user).await;
        made.map_err(|error| request_context::warn(error.message)).is_ok()
    }

    async fn make_folders_of(&self, caller: &Caller, user: &Arc<User>) -> Result<Vec<String>, ApiError> {
        // A tenant chooses the paths of its users' permissions, and a mounted folder may hold the files of others.
        let in_mounts = caller.role.is_none();
        let deadline = Instant::now() + request_context::cap_timeout(TIMEOUT);
        let FolderReport { made, skipped, problems, .. } = match &self.core {
            Some(core) => core.make_folders(user, in_mounts, deadline).await,
            None => FolderReport { problems: vec!["this node serves no files".into()], ..FolderReport::default() },
        };
        for mount in skipped {
            let why = if in_mounts { "it is read-only" } else { "only an admin without a role makes folders there" };
            request_context::warn(format!("folders: the mount {} is left out, because {why}", sanitize(&mount)));
        }
        if !made.is_empty() {
            let (by, username) = (caller.actor(), user.username.as_str());
            tracing::info!(sender = "admin", by, username, folders = made.join(", "), "folders were made");
        }
        if problems.is_empty() {
            return Ok(made);
        }
        let text = format!("folders: not all were made: {}", sanitize(&problems.join("; ")));
        Err(ApiError { definite: false, ..ApiError::new(Code::Conflict, text) })
    }
}
