//! Decides a login from which nothing is stored but the link to the user's entry (protocol rules 19.12 and 19.13).

use std::sync::Arc;

use flotilla_model::command::DirectoryCommand;
use flotilla_model::{Command, DirectoryLink, Name, User};
use flotilla_session::Credential;
use flotilla_session::credentials::directory::DirectoryVerdict;

use super::round::Round;
use crate::error::ApiError;
use crate::service::Caller;

impl Round<'_> {
    /// Decides for a directory with `credentials_only`.
    pub(super) async fn check_only(&self) -> Result<DirectoryVerdict, ApiError> {
        let Some(user) = self.user else {
            return Ok(self.bounds.refused("only checks credentials, and the cluster has no user for this entry"));
        };

        // The directory no longer looks at groups and keys, so the user would keep these after their revocation there.
        if !self.state.leftovers(user).is_empty() {
            let name = &self.bounds.name;
            let why = format!(
                "only checks credentials, and the user has groups or keys from it: \
                 see `flotilla directory leftovers {name}`"
            );
            return Ok(self.bounds.refused(&why));
        }
        self.admit(user).await
    }

    /// Decides about a user whom the import `source` owns. `changes` says that the answer differs from that user.
    pub(super) async fn check_owned(
        &self,
        user: &Arc<User>,
        source: &Name,
        changes: bool,
    ) -> Result<DirectoryVerdict, ApiError> {
        // The answer may hold a restriction, so the login cannot go on without it.
        if changes {
            let advice = if self.answer.entry.is_some() { ": set credentials_only" } else { "" };
            return Ok(self.bounds.refused(&format!("would change the user, whom the import {source} owns{advice}")));
        }

        self.check_undecided_groups()?;
        self.admit(user).await
    }

    async fn admit(&self, user: &Arc<User>) -> Result<DirectoryVerdict, ApiError> {
        if let Some(why) = self.credential_refusal(user).await? {
            return Ok(self.bounds.refused(&format!("knows the user, but {why}")));
        }

        let is_proven = !self.question.is_trial && !matches!(self.question.credential, Credential::PublicKeyOffer(_));
        if is_proven && !self.is_linked() {
            let directory = self.bounds.name.clone();
            let entry = self.answer.entry_id().unwrap_or_default().to_owned();
            let link = DirectoryCommand::Checked(DirectoryLink { username: user.username.clone(), directory, entry });
            self.service.change(&Caller::of_directory(&self.bounds.name), None, Command::Directory(link)).await?;
        }
        Ok(DirectoryVerdict::Accepted(Arc::clone(user)))
    }
}
