//! Turns a directory's answer into a stored user. Nothing is written before the client has proved its credential.

use std::sync::Arc;

use flotilla_auth::{PublicKey, Secret, Verdict, name};
use flotilla_model::command::{DirectoryAnswer, DirectoryCommand};
use flotilla_model::{AccountId, Command, GroupSpec, Rule, State, User, UserSpec, Username, WallTime, merge};
use flotilla_session::Credential;
use flotilla_session::directory::{DirectoryVerdict, Question};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::DirectoryBounds;
use crate::error::{ApiError, Code};
use crate::service::checks::{self, Password, PasswordKind};
use crate::service::filesystem::WithSecret;
use crate::service::foreign_homes::other_tenant;
use crate::service::{Caller, Service, wall_ms};

/// How often an answer is merged again because the user has changed, as it does during parallel first logins.
const MAX_ROUNDS: usize = 16;

/// What a directory says about a user.
pub struct Answer {
    pub username: Username,
    /// A JSON object in the format of `POST /users`.
    pub fields: Value,
    /// Whether omitted fields lose their stored values.
    pub is_whole: bool,
    /// Whether the directory has accepted the credential. If not, the node checks it against the resulting user.
    pub is_vouched: bool,
    /// The JSON object over which `fields` are laid for a new user.
    pub defaults: Value,
}

/// One attempt to store an answer, against one state.
struct Round<'a> {
    service: &'a Service,
    bounds: &'a DirectoryBounds,
    question: &'a Question<'a>,
    answer: &'a Answer,
    state: &'a State,
    user: Option<&'a Arc<User>>,
}

impl Service {
    /// Validates an answer as REST would, and stores what it changes.
    pub async fn accept_answer(
        &self,
        bounds: &DirectoryBounds,
        question: &Question<'_>,
        answer: &Answer,
    ) -> Result<DirectoryVerdict, ApiError> {
        for _ in 0..MAX_ROUNDS {
            let state = self.state(false).await?;
            let user = state.user(&answer.username);
            let round = Round { service: self, bounds, question, answer, state: &state, user };
            match round.run().await {
                Err(error) if matches!(error.code, Code::AlreadyExists | Code::RevisionMismatch) => {}
                outcome => return outcome,
            }
        }
        Err(user_changed())
    }
}

impl Round<'_> {
    async fn run(&self) -> Result<DirectoryVerdict, ApiError> {
        if let Some(user) = self.user.filter(|user| user.rules.checked_by != self.bounds.name) {
            return self.of_foreign_user(user).await;
        }
        // If the directory ignores case, another spelling would escape the stored user's limits.
        if self.user.is_none()
            && let Some(other) = name::case_variants(self.state, self.username()).first()
        {
            return Ok(self.refused(&format!("names {}, but {} exists", self.username(), other.username)));
        }
        let mut input = self.service.answered_user(self.bounds, self.state, self.user, self.answer)?;
        let password_hash = self.password_hash(input.password.take(), input.password_kind).await?;
        let filesystem = input.filesystem.clone();
        let WithSecret { record: mut given, sealed } = self.service.spec(self.username(), input).await?;
        given.password_hash = password_hash;
        let checked_by = if self.bounds.new_users_only { String::new() } else { self.bounds.name.clone() };
        given.rules.extend([Rule::CheckedBy(checked_by)]);
        let merged = self.user.map_or_else(|| given.clone(), |user| self.state.merge_answer(user, given.clone()).spec);
        if !self.answer.is_vouched && !self.has_credential(&merged).await? {
            return Ok(self.refused("knows the user, but the credential is none of the user's"));
        }
        let (before, sealed) = (self.user.map(|user| user.spec()), sealed.filter(|_| merged.home == given.home));
        self.bounds.check(self.service, before.as_ref(), &merged, sealed.as_ref().map(|_| &filesystem))?;
        let in_force = self.in_force(&merged);
        if self.user.is_none_or(|user| user.home != in_force.home)
            && let Some(other) = other_tenant(self.state, &in_force.home, in_force.role.as_ref())
        {
            let why = format!("it lies in the home of {}, who has another role", other.username);
            return Err(ApiError::field("home_dir", why));
        }
        let is_stored = sealed.is_none() && before.as_ref() == Some(&merged);
        let user = match self.user {
            Some(user) if is_stored && self.state.last_answer(user).is_some() => Arc::clone(user),
            _ if matches!(self.question.credential, Credential::PublicKeyOffer(_)) => self.unsaved(in_force),
            _ => self.store(given, sealed, &merged).await?,
        };
        Ok(DirectoryVerdict::Accepted(user))
    }

    /// Decides about a user whom this directory does not check. If the directory only adds users, then a parallel login
    /// or an import has just added this one, and its stored credentials count.
    async fn of_foreign_user(&self, user: &Arc<User>) -> Result<DirectoryVerdict, ApiError> {
        if self.bounds.new_users_only && user.rules.checked_by.is_empty() && self.has_credential(&user.spec()).await? {
            return Ok(DirectoryVerdict::Accepted(Arc::clone(user)));
        }
        Ok(self.refused(&format!("names {}, who is not one of its users", user.username)))
    }

    fn username(&self) -> &Username {
        &self.answer.username
    }

    fn refused(&self, why: &str) -> DirectoryVerdict {
        DirectoryVerdict::Refused(format!("directory {} {why}", self.bounds.name))
    }

    /// Returns the hash to store. The stored one stays while it fits, because a new salt would end the user's sessions.
    async fn password_hash(&self, given: Option<String>, kind: PasswordKind) -> Result<Option<String>, ApiError> {
        let stored = self.user.and_then(|user| user.password_hash.clone());
        if self.answer.is_vouched || (given.is_none() && !self.answer.is_whole) {
            return Ok(stored);
        }
        let Some(given) = given.filter(|given| !given.is_empty()) else { return Ok(None) };
        let fits = match (checks::password(given.clone(), kind)?, self.question.credential) {
            (Password::ToHash(plain), _) => self.matches(stored.as_deref(), &plain.into()).await?,
            (Password::Hashed(hash), Credential::Password(typed))
                if stored.as_ref().is_some_and(|old| *old != hash) =>
            {
                self.matches(Some(&hash), typed).await? && self.matches(stored.as_deref(), typed).await?
            }
            (Password::Hashed(_), _) => false,
        };
        if fits { Ok(stored) } else { self.service.hash(given, kind).await.map(Some) }
    }

    async fn has_credential(&self, spec: &UserSpec) -> Result<bool, ApiError> {
        Ok(match self.question.credential {
            Credential::Password(typed) => self.matches(spec.password_hash.as_deref(), typed).await?,
            Credential::PublicKeyOffer(key) | Credential::PublicKey(key) => {
                spec.public_keys.iter().any(|line| PublicKey::parse_line(line).is_ok_and(|known| known == *key))
            }
            // A certificate or a system login was verified for one user, and counts for no other.
            _ => self.question.is_verified && self.question.user.is_some_and(|user| user.username == *self.username()),
        })
    }

    async fn matches(&self, hash: Option<&str>, password: &Secret) -> Result<bool, ApiError> {
        let Some(hash) = hash else { return Ok(false) };
        // The verifier caches successes by name and revision. No stored user has revision 0.
        match self.question.verifier.verify(&hex::encode(Sha256::digest(hash)), 0, hash, password).await {
            Verdict::Busy => Err(ApiError::new(Code::TooMany, "too many logins at this moment")),
            verdict => Ok(matches!(verdict, Verdict::Right)),
        }
    }

    /// Merges the user's groups in. The state machine refuses a user for whom that fails.
    fn in_force(&self, own: &UserSpec) -> UserSpec {
        let created_at = self.user.map_or_else(wall_ms, |user| user.created_at);
        merge::merge(self.username(), created_at, own, |name| Some(&self.state.record::<GroupSpec>(name)?.spec))
            .unwrap_or_else(|_| own.clone())
    }

    fn unsaved(&self, spec: UserSpec) -> Arc<User> {
        Arc::new(User::create(self.username().clone(), spec, AccountId(0), 0, WallTime(wall_ms())))
    }

    /// Writes the answer. Returns the user only if it still has the credentials of `verified`.
    async fn store(&self, spec: UserSpec, sealed: Option<Vec<u8>>, verified: &UserSpec) -> Result<Arc<User>, ApiError> {
        let (username, expected_revision) = (self.username().clone(), self.user.map(|user| user.revision));
        let answer = Box::new(DirectoryAnswer {
            directory: self.bounds.name.clone(),
            username,
            expected_revision,
            spec,
            sealed,
        });
        let caller = Caller::of_directory(&self.bounds.name);
        self.service.change(&caller, None, Command::Directory(DirectoryCommand::Answer(answer))).await?;
        let is_verified = |user: &Arc<User>| {
            (&user.password_hash, &user.public_keys, &user.rules.checked_by)
                == (&verified.password_hash, &verified.public_keys, &verified.rules.checked_by)
        };
        self.service.local_state().user(self.username()).cloned().filter(is_verified).ok_or_else(user_changed)
    }
}

fn user_changed() -> ApiError {
    ApiError::new(Code::RevisionMismatch, "the user keeps changing")
}
