//! Verifies a credential against the local state, and against an up-to-date state before refusing it (protocol rule
//! 3.4).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_auth::{PublicKey, Secret, Verdict, name};
use flotilla_model::{CertificateId, LogIndex, PortalRight, SIGN_ON, User};
use tokio::time::Instant;

use crate::connection::login_progress::Proof;
use crate::connection::{Connection, Protocol};
use crate::core::Core;
use crate::login::filters::{self, LoginAttempt, LoginForbidden};
use crate::login::{Certificate, Credential};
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
    /// The name of this step, as `denied_login_methods` spells it.
    pub method: &'static str,
    /// The earlier steps.
    pub before: Option<&'a Proof>,
    /// The one-time code that came with this step.
    pub code: Option<&'a Secret>,
    pub deadline: Instant,
    /// Whether the login ends in a session. Otherwise it ends in its proof.
    pub opens_session: bool,
}

impl Login<'_> {
    pub fn attempt(&self) -> LoginAttempt {
        LoginAttempt {
            address: self.connection.remote().ip(),
            protocol: self.connection.protocol(),
            method: self.method,
            wall_ms: crate::rules::wall_time().0,
            local_time: self.core.local_time(),
            has_tls: self.connection.login.has_tls.load(Ordering::Relaxed),
            is_free_of_address_rules: false,
        }
    }

    /// Checks the user's restrictions, including those that depend on the connection.
    pub fn check(&self, user: &User) -> Result<(), RefusalReason> {
        let is_free_of_address_rules = self.connection.link.get().is_some_and(|link| link.admits_any_address(user));
        let attempt = LoginAttempt { is_free_of_address_rules, ..self.attempt() };

        let checked = filters::check_login(user, attempt).and_then(|()| {
            let cannot_ask = matches!(self.credential, Credential::System) && self.needs_code(user);
            if cannot_ask { Err(LoginForbidden::CodeBehindSshd) } else { Ok(()) }
        });
        let checked = checked.and_then(|()| match self.connection.link.get() {
            _ if !self.opens_session || self.connection.protocol() != Protocol::Http => Ok(()),
            Some(_) => filters::check_portal_right(user, PortalRight::Links),
            None => filters::check_portal_right(user, PortalRight::Files),
        });
        let state = self.core.services.cluster.state();
        checked.map_err(|forbidden| forbidden.reason(&state, user))?;

        if self.method == SIGN_ON
            && let Some(why) = self.core.sign_on_obstacle(&state, user)
        {
            return Err(RefusalCause::Method.because(why));
        }
        Ok(())
    }

    /// Returns the fingerprint of the key that the client has offered or signed with.
    pub fn fingerprint(&self) -> Option<String> {
        match self.credential {
            Credential::PublicKeyOffer(key) | Credential::PublicKey(key) => Some(key.fingerprint()),
            _ => None,
        }
    }

    pub fn check_certificate(&self, user: &User, certificate: &Certificate) -> Result<CertificateId, RefusalReason> {
        let (state, attempt) = (self.core.services.cluster.state(), self.attempt());
        let checked = certificate.check(&state, user, attempt.address, attempt.wall_ms / 1_000);
        checked.map_err(|refusal| RefusalCause::NoKeyTaken.because(refusal.to_string()))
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
        // Only a password is costly to verify again. A certificate depends on more than the user's record.
        if matches!(self.credential, Credential::Password(_)) && self.record().as_deref().map(identity) == seen {
            LoginVerdict::Rejected(why)
        } else {
            self.verify_local().await.1
        }
    }

    pub fn record(&self) -> Option<Arc<User>> {
        // A directory may have given the user another name than the client did.
        let username = self.before.map_or(self.username, |proof| proof.username.as_str());
        name::find_login_user(&self.core.services.cluster.state(), username).cloned()
    }

    /// Verifies the credential against this node's copy of the replicated state.
    ///
    /// Returns the version of the user's record and the verdict. The version consists of the Raft log indexes of the
    /// user's creation and last credential change.
    pub async fn verify_local(&self) -> (Option<(LogIndex, LogIndex)>, LoginVerdict) {
        let record = self.record();
        let seen = record.as_deref().map(identity);
        let forbidden = record.as_deref().map(|user| self.check_terms(user));
        let usable = record.clone().filter(|_| matches!(forbidden, Some(Ok(()))));
        let is_untimely = matches!(&forbidden, Some(Err(why)) if self.is_untimely(why));
        let why = match forbidden {
            None => unknown_user(),
            Some(Ok(())) => self.wrong_credential(record.as_deref()),
            Some(Err(why)) => why,
        };
        let verdict = self.verify(if is_untimely { record.as_deref() } else { usable.as_deref() }).await;
        let is_right = is_untimely && matches!(verdict, Verdict::Right);
        self.connection.login.has_right_password.store(is_right, Ordering::Relaxed);
        let verdict = match (verdict, usable) {
            (Verdict::Right, Some(user)) => LoginVerdict::Valid(user),
            (Verdict::Busy, _) => LoginVerdict::Unavailable("too many logins at this moment, try again later".into()),
            _ => LoginVerdict::Rejected(why),
        };
        (seen, verdict)
    }

    /// Returns whether a password is refused only for now: the same client could try it later, or with TLS. Sparing a
    /// right one the penalty then tells a guesser nothing new.
    fn is_untimely(&self, why: &RefusalReason) -> bool {
        let is_from_allowed = || self.record().is_some_and(|user| filters::check_origin(&user, self.attempt()).is_ok());
        matches!(self.credential, Credential::Password(_))
            && matches!(why.cause, RefusalCause::AccessTime | RefusalCause::Tls)
            && is_from_allowed()
    }

    /// Checks the user's restrictions and those of a certificate.
    fn check_terms(&self, user: &User) -> Result<(), RefusalReason> {
        self.check(user)?;
        match self.credential {
            Credential::Certificate(certificate) => self.check_certificate(user, certificate).map(|_| ()),
            _ => Ok(()),
        }
    }

    fn wrong_credential(&self, user: Option<&User>) -> RefusalReason {
        let text = self.rejection_text(user);
        let explanation = self.fingerprint().map(|key| format!("{text}: the client offered {key}"));
        RefusalReason { explanation, ..RefusalCause::WrongCredential.because(text) }
    }

    fn rejection_text(&self, user: Option<&User>) -> &'static str {
        let has = |is_there: fn(&User) -> bool| user.is_some_and(is_there);
        match self.credential {
            _ if self.has_empty_password() => "the password is empty: a job sends that if none of its keys is taken",
            Credential::Password(_) if !has(|user| user.password_hash.is_some()) => "user has no password",
            Credential::Password(_) => "credential is wrong",
            _ if !has(|user| !user.public_keys.is_empty()) => "user has no public key",
            _ => "credential is wrong: the key is none of the user's",
        }
    }

    async fn verify(&self, user: Option<&User>) -> Verdict {
        match self.credential {
            Credential::Password(password) => self.verify_password(user, password).await,
            // `Login::complete` has the last word on these.
            Credential::Certificate(_) | Credential::Answer(_) => Verdict::Right,
            Credential::PublicKeyOffer(key) | Credential::PublicKey(key) => verify_key(user, key),
            // System usernames are case-sensitive, so `Bob` must not log in as `bob`.
            Credential::System if user.is_some_and(|user| user.username.as_str() == self.username) => Verdict::Right,
            Credential::System | Credential::Pass => Verdict::Wrong,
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
