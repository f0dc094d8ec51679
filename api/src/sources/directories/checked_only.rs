//! Decides a login from which nothing is stored but the link to the user's entry (protocol rule 19.11).

use std::sync::Arc;

use flotilla_model::command::DirectoryCommand;
use flotilla_model::{Command, DirectoryLink, User, UserSpec};
use flotilla_session::Credential;
use flotilla_session::credentials::directory::DirectoryVerdict;

use super::round::Round;
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::Caller;

impl Round<'_> {
    /// Decides for a directory with `credentials_only`, or about a user whom others write.
    pub(super) async fn check_only(&self) -> Result<DirectoryVerdict, ApiError> {
        let Some(user) = self.user else {
            return Ok(self.bounds.refused("only checks credentials, and the cluster has no user for this entry"));
        };

        // The directory no longer looks at groups and keys, so the user would keep these after their revocation there.
        if self.bounds.credentials_only && !self.state.leftovers(user).is_empty() {
            return Ok(self.bounds.refused(
                "only checks credentials, and the user has groups or keys from it: keep them with `user take-over NAME`, \
                 or drop them with an import and `--overwrite NAME`",
            ));
        }

        let refusal = self.credential_refusal(&*self.with_answered_credentials(user).await?).await?;
        if let Some(why) = refusal {
            return Ok(self.bounds.refused(&format!("knows the user, but {why}")));
        }
        if self.closes_account() {
            return Ok(self.bounds.refused("says that the account is disabled or expired"));
        }
        if let Some(why) = self.dispute_of_mixed(user).await?
            && let Some(verdict) = self.suspend(user, &why, None).await?
        {
            return Ok(verdict);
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

    /// Returns the user whose credentials count. A `pre-login` hook checks a credential by naming the right ones.
    async fn with_answered_credentials(&self, user: &Arc<User>) -> Result<Arc<User>, ApiError> {
        let names = |field: &str| !self.answer.fields[field].is_null();
        if self.bounds.fields.is_some() || self.answer.is_vouched || !(names("password") || names("public_keys")) {
            return Ok(Arc::clone(user));
        }

        let UserSpec { password_hash, public_keys, .. } = self.proposal().await?.answer;
        let mut user = User::clone(user);
        if names("password") {
            user.password_hash = password_hash;
        }
        if names("public_keys") {
            user.public_keys = public_keys;
        }
        Ok(user.into())
    }

    /// Returns whether the answer keeps the user out, which every party may do.
    fn closes_account(&self) -> bool {
        let status = &self.answer.fields["status"];
        let is_disabled = if status.is_null() { self.answer.is_whole } else { *status != 1 };

        let expiry = self.answer.fields["expiration_date"].as_u64().unwrap_or_default();
        is_disabled || (1..=wall_ms()).contains(&expiry)
    }
}
