//! Verifies a credential against the local state, and against an up-to-date state before refusing it (protocol rule
//! 3.4).

use std::sync::Arc;
use std::time::Duration;

use flotilla_auth::{PublicKey, Secret, Verdict, name};
use flotilla_model::{LogIndex, User};
use tokio::time::Instant;

use crate::connection::Connection;
use crate::core::Core;
use crate::filters::{self, LoginAttempt};
use crate::login::Credential;
use crate::login_monitor::{RefusalCause, RefusalReason};

/// The longest wait for a quorum at a login.
pub(super) const ELECTION_WAIT: Duration = Duration::from_secs(5);

pub(super) enum LoginVerdict {
    /// The credential is valid for this user record.
    Valid(Arc<User>),
    /// The login is rejected. Only operators see the reason.
    Rejected(RefusalReason),
    Unavailable(String),
}

/// The context of one login attempt.
pub(super) struct Login<'a> {
    pub core: &'a Arc<Core>,
    pub connection: &'a Arc<Connection>,
    pub username: &'a str,
    pub credential: &'a Credential,
    pub deadline: Instant,
}

impl Login<'_> {
    pub fn attempt(&self) -> LoginAttempt {
        let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        LoginAttempt {
            address: self.connection.remote().ip(),
            protocol: self.connection.protocol(),
            method: self.credential.method(),
            wall_ms: since_epoch.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX)),
        }
    }

    /// Returns the time to wait for an election, capped by the login's deadline.
    pub fn election_wait(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now()).min(ELECTION_WAIT)
    }

    /// Verifies the credential against the local state. Rejects it only after a read barrier, because the node may lag.
    pub async fn verify_fresh(&self) -> LoginVerdict {
        let (seen, verdict) = self.verify_local().await;
        let LoginVerdict::Rejected(why) = verdict else { return verdict };
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("refusal-without-barrier") {
            return LoginVerdict::Rejected(why);
        }
        if let Err(error) = self.core.services.cluster.refusal_barrier(self.election_wait()).await {
            return LoginVerdict::Unavailable(error.to_string());
        }
        if self.record().as_deref().map(identity) == seen {
            LoginVerdict::Rejected(why)
        } else {
            self.verify_local().await.1
        }
    }

    pub fn record(&self) -> Option<Arc<User>> {
        name::find_login_user(&self.core.services.cluster.state(), self.username).cloned()
    }

    /// Verifies the credential against this node's copy of the replicated state.
    ///
    /// Returns the version of the user's record and the verdict. The version consists of the Raft log indexes of the
    /// user's creation and last credential change.
    pub async fn verify_local(&self) -> (Option<(LogIndex, LogIndex)>, LoginVerdict) {
        let record = self.record();
        let seen = record.as_deref().map(identity);
        let forbidden = record.as_deref().map(|user| filters::check_login(user, self.attempt()));
        let usable = record.clone().filter(|_| matches!(forbidden, Some(Ok(()))));
        let why = match forbidden {
            None => unknown_user(),
            Some(Ok(())) => RefusalCause::WrongCredential.because(self.rejection_text(record.as_deref())),
            Some(Err(forbidden)) => forbidden.reason(),
        };
        let verdict = match (self.verify(usable.as_deref()).await, usable) {
            (Verdict::Right, Some(user)) => LoginVerdict::Valid(user),
            (Verdict::Busy, _) => LoginVerdict::Unavailable("too many logins at this moment, try again later".into()),
            _ => LoginVerdict::Rejected(why),
        };
        (seen, verdict)
    }

    fn rejection_text(&self, user: Option<&User>) -> &'static str {
        let has = |is_there: fn(&User) -> bool| user.is_some_and(is_there);
        match self.credential {
            Credential::Password(_) if !has(|user| user.password_hash.is_some()) => "user has no password",
            Credential::Password(_) => "credential is wrong",
            _ if !has(|user| !user.public_keys.is_empty()) => "user has no public key",
            _ => "credential is wrong: the key is none of the user's",
        }
    }

    async fn verify(&self, user: Option<&User>) -> Verdict {
        match self.credential {
            Credential::Password(password) => self.verify_password(user, password).await,
            Credential::PublicKeyOffer(key) | Credential::PublicKey(key) => verify_key(user, key),
            // System usernames are case-sensitive, so `Bob` must not log in as `bob`.
            Credential::System if user.is_some_and(|user| user.username.as_str() == self.username) => Verdict::Right,
            Credential::System => Verdict::Wrong,
        }
    }

    async fn verify_password(&self, user: Option<&User>, password: &Secret) -> Verdict {
        let state = self.core.services.cluster.state();
        // Pick a decoy for existing users too, so that timing does not reveal which names exist.
        let decoy = self.core.decoys.pick(&state, self.username, state.hashes_of_users());
        drop(state);
        let verifier = &self.core.verifier;
        match user.and_then(|user| Some((user, user.password_hash.as_deref()?))) {
            Some((user, stored)) => {
                verifier.verify(user.username.as_str(), user.credential_revision, stored, password).await
            }
            None => verifier.refuse(decoy.as_deref(), password).await,
        }
    }
}

pub(super) fn unknown_user() -> RefusalReason {
    RefusalCause::UnknownUser.because("user does not exist")
}

fn identity(user: &User) -> (LogIndex, LogIndex) {
    (user.incarnation, user.credential_revision)
}

fn verify_key(user: Option<&User>, presented: &PublicKey) -> Verdict {
    let lines = user.map_or(&[][..], |user| &user.public_keys);
    let known = lines.iter().filter_map(|line| PublicKey::parse_line(line).ok());
    // Compare every key, without short-circuiting.
    let found = known.fold(false, |found, key| (key == *presented) | found);
    if found { Verdict::Right } else { Verdict::Wrong }
}
