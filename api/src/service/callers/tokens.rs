//! Admin tokens. The cluster stores only their hashes.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use flotilla_model::command::{DeleteToken, IssueToken, KeepToken, PutToken, SignOnCommand};
use flotilla_model::level::PERSONAL_TOKENS;
use flotilla_model::{Command, LogIndex, Person, RequestId, State, Token, TokenKind};

use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::human::date;
use crate::service::request::{checks, request_context};
use crate::service::{AppliedChange, Caller, Service};

/// The lifetime of a login token for gRPC and REST, the same as SFTPGo's default.
const LOGIN_LIFETIME: Duration = Duration::from_secs(20 * 60);

/// Generates the secret text of a token or an API key.
pub fn new_secret() -> String {
    base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

impl Service {
    /// Issues a login token to an admin whose password was verified. Also returns the expiry, in ms since 1970.
    pub async fn log_in(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        hash: &[u8],
    ) -> Result<(AppliedChange, u64), ApiError> {
        self.log_in_for(caller, id, hash, LOGIN_LIFETIME, None).await
    }

    pub(super) async fn log_in_for(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        hash: &[u8],
        lifetime: Duration,
        person: Option<Person>,
    ) -> Result<(AppliedChange, u64), ApiError> {
        let hash = checks::hash(hash)?;
        let (Some(admin), Some(revision)) = (caller.admin.clone(), caller.verified) else {
            return Err(ApiError::new(Code::Internal, "no password was verified"));
        };
        let expires_at = wall_ms() + lifetime.as_millis() as u64;
        let token = IssueToken { admin: admin.clone(), revision, hash, expires_at };
        let command = match person {
            Some(person) => Command::SignOn(Box::new(SignOnCommand::LogIn { token, person })),
            None => Command::IssueToken(token),
        };
        let changed = match self.change(caller, id, command).await {
            Err(error) if matches!(error.code, Code::RevisionMismatch | Code::NotFound) => {
                let message = format!("admin {admin} was changed meanwhile: log in again");
                return Err(ApiError { code: Code::Conflict, message, ..error });
            }
            changed => changed?,
        };
        // A retry gets the original reply, so its hash may differ from the stored one.
        match self.local_state().token_by_hash(&hash) {
            Some(row) => Ok((changed, row.expires_at)),
            None => {
                let text = "this request made a token before: it is not shown again";
                Err(changed.error_after(ApiError::new(Code::AlreadyExists, text)))
            }
        }
    }

    /// Revokes the caller's token, which must be a login token.
    pub async fn log_out(&self, caller: &Caller, id: Option<RequestId>) -> Result<AppliedChange, ApiError> {
        match &caller.token {
            Some(token) if matches!(token.kind, TokenKind::Login { .. }) => {
                self.change(
                    caller,
                    id,
                    Command::DeleteToken(DeleteToken { name: token.name.clone(), expected_revision: None }),
                )
                .await
            }
            _ => Err(ApiError::invalid("only the token of a login can be logged out: use `flotilla token remove`")),
        }
    }

    /// Creates an admin token. It never replaces an existing token of the same name, so that a name in the cluster's
    /// event history identifies one token.
    pub async fn create_token(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: String,
        hash: &[u8],
        permissions: Vec<String>,
        expires_at: u64,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::CreateToken)?;
        let hash = checks::hash(hash)?;
        checks::admin_permissions(&permissions)?;
        let put = |_: &State| {
            checks::future_expiry(expires_at)?;
            let token = PutToken { name, hash, permissions, expires_at, replace: false };
            Ok(match caller.maker() {
                Some(maker) => Command::SignOn(Box::new(SignOnCommand::PutToken { token, maker })),
                None => Command::PutToken(token),
            })
        };
        let changed = self.change_on(caller, id, put).await?;
        warn_of_end(self.local_state().token_by_hash(&hash), expires_at);
        Ok(changed)
    }

    /// Makes a person's token or API key last until `expires_at`, whatever becomes of that person.
    pub async fn keep_token(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: String,
        expires_at: u64,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::CreateToken)?;
        if caller.person().is_some() {
            let text = "a sign-on cannot keep a token: run this on a node, or after a login by password";
            return Err(ApiError::new(Code::Forbidden, text));
        }

        let keep = |state: &State| {
            if state.feature_level() < PERSONAL_TOKENS {
                return Err(ApiError::new(
                    Code::Conflict,
                    "this needs this version on every node: finish the upgrade first",
                ));
            }
            checks::future_expiry(expires_at)?;
            Ok(Command::SignOn(Box::new(SignOnCommand::KeepToken(KeepToken { name, expires_at }))))
        };
        self.change_on(caller, id, keep).await
    }

    pub async fn list_tokens(&self, caller: &Caller) -> Result<(Arc<State>, Vec<Arc<Token>>), ApiError> {
        caller.authorize(Verb::ListTokens)?;
        let state = self.state(false).await?;
        let tokens = state.tokens().cloned().collect();
        Ok((state, tokens))
    }

    pub async fn delete_token(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: String,
        expected_revision: Option<LogIndex>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::DeleteToken)?;
        self.change(caller, id, Command::DeleteToken(DeleteToken { name, expected_revision })).await
    }
}

/// Says when a person's token or API key ends, if that is not what the caller has asked for.
pub(super) fn warn_of_end(token: Option<&Arc<Token>>, asked: u64) {
    if let Some(token) = token.filter(|token| token.person.is_some() && token.expires_at != asked) {
        request_context::warn(end_of(token));
    }
}

/// Returns the sentence about the end of a token that a person has made.
pub(in crate::service) fn end_of(Token { name, expires_at, .. }: &Token) -> String {
    format!(
        "token {name} was made after a sign-on, and ends on {}: `flotilla token keep {name}` on a node makes it last",
        date::display(*expires_at)
    )
}
