//! Suspends a user whose held fields would hide what its directory says (protocol rule 19.8).

use flotilla_model::command::DirectoryCommand;
use flotilla_model::{Command, User, UserSpec};
use flotilla_session::Credential;
use flotilla_session::credentials::directory::DirectoryVerdict;

use super::round::Round;
use crate::error::ApiError;
use crate::service::Caller;

impl Round<'_> {
    /// Returns why an imported user must be suspended, if it has values from this directory or depends on them.
    pub(super) async fn dispute_of_mixed(&self, user: &User) -> Result<Option<String>, ApiError> {
        if self.bounds.credentials_only || !self.state.is_mixed(user) {
            return Ok(None);
        }

        self.check_undecided_groups()?;
        let answer = self.proposal().await?.answer;
        Ok(self.state.dispute_of_mixed(user, &answer, self.bounds.fields.as_deref()))
    }

    /// Suspends a user whose credential is right, and returns the refusal. `answer` has the directory's values.
    /// Returns `None` for the offer of a key, because nothing is stored before the client has signed.
    pub(super) async fn suspend(
        &self,
        user: &User,
        reason: &str,
        answer: Option<UserSpec>,
    ) -> Result<Option<DirectoryVerdict>, ApiError> {
        if matches!(self.question.credential, Credential::PublicKeyOffer(_)) {
            return Ok(None);
        }

        // While an upgrade is under way, each login is refused without a suspension.
        if !self.question.is_trial && !user.is_suspended() && self.state.has_field_writers() {
            let dispute = DirectoryCommand::Dispute {
                username: user.username.clone(),
                expected_revision: user.revision,
                reason: reason.to_owned(),
                answer: answer.map(Box::new),
            };
            self.service.change(&Caller::of_directory(&self.bounds.name), None, Command::Directory(dispute)).await?;
        }
        Ok(Some(self.bounds.refused(&format!("suspends the user: {reason}"))))
    }
}
