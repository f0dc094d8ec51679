//! Decides whether a right credential completes a login, or what must follow it (protocol rule 19.1).

use std::sync::atomic::Ordering;

use flotilla_auth::{PublicKey, Secret, totp};
use flotilla_model::{CERTIFICATE_METHOD, LogIndex, LoginMethods, TotpOwner, User, method_of_key};

use super::authenticate::Decision;
use super::filters::missing_secret;
use super::verify::Login;
use super::{CodeError, Credential};
use crate::connection::Protocol;
use crate::connection::login_progress::{NextStep, Prompt, Proof};
use crate::login_monitor::{RefusalCause, RefusalReason};

/// The method name of a one-time code.
pub(super) const CODE: &str = "totp";

/// Returns the name under which a credential continues a login, or `None` if it is out of turn.
pub(super) fn method_of(credential: &Credential, next: Option<NextStep>) -> Option<&'static str> {
    match (credential, next) {
        (_, None) => Some(credential.method()),
        (Credential::Password(_), Some(next)) => next.password.then_some("publickey+password"),
        (Credential::Answer(_), Some(next)) => next.prompt.map(|prompt| match prompt {
            Prompt::Password => "publickey+keyboard-interactive",
            Prompt::Code => CODE,
        }),
        _ => None,
    }
}

/// Splits an FTP password from the code at its end.
pub(super) fn split_code(both: &Secret) -> (Credential, Secret) {
    let (password, code) = both.expose().split_at(both.expose().len().saturating_sub(totp::DIGITS));
    (Credential::Password(Secret::new(password)), Secret::new(code))
}

impl Login<'_> {
    /// Adds the verified credential to the earlier ones. Returns them all if they are enough for a session.
    pub async fn complete(&self, user: &User) -> Result<Proof, Decision> {
        self.check(user).map_err(Decision::Rejected)?;
        let mut proof = self.before.cloned().unwrap_or_else(|| Proof::new(user));
        if !proof.is_for(user) {
            *self.connection.login.partial.lock() = None;
            return Err(Decision::Rejected(RefusalCause::WrongCredential.because("user was changed during the login")));
        }
        self.add_step(&mut proof, user)?;
        if self.check_setup(user).map_err(Decision::Rejected)? {
            return Ok(proof);
        }

        // The portal's forms offer a code to every user.
        let is_optional = self.connection.protocol() == Protocol::Http && !self.needs_code(user);
        if let Some(code) = self.code.filter(|_| !is_optional) {
            proof.enrolment = Some(self.spend(user, code).await?);
            proof.steps.push(CODE);
            return Ok(proof);
        }
        match self.next_step(user) {
            None => Ok(proof),
            Some(next) if self.connection.protocol() == Protocol::Ssh => {
                *self.connection.login.partial.lock() = Some((proof, next));
                Err(Decision::More)
            }
            Some(_) => {
                // A script cannot give a code, and its right password is no guess.
                let is_portal = self.connection.protocol() == Protocol::Http;
                self.connection.login.has_right_password.store(is_portal, Ordering::Relaxed);
                Err(Decision::Rejected(self.missing_code("the password lacks the one-time code")))
            }
        }
    }

    /// Returns the reason for a login without its code. The client is not to blame if the user has no secret.
    pub fn missing_code(&self, text: &'static str) -> RefusalReason {
        let state = self.core.services.cluster.state();
        let lacks_secret = self.record().and_then(|user| missing_secret(&state, &user, self.connection.protocol()));
        match lacks_secret {
            Some(ruling) => RefusalCause::Code.because(text).explained(ruling),
            None => RefusalCause::CodeMissing.because(text),
        }
    }

    pub fn needs_code(&self, user: &User) -> bool {
        let is_guest = self.connection.link.get().is_some();
        !is_guest && self.core.services.cluster.state().needs_code(user, self.connection.protocol().filter_name())
    }

    /// Returns whether the user's enrolment is still the one that the login went by.
    pub fn has_current_code(&self, user: &User, proof: &Proof) -> bool {
        let state = self.core.services.cluster.state();
        match proof.enrolment {
            Some(used) => state.totp(&TotpOwner::User(user.username.clone())).is_some_and(|row| row.revision == used),
            None => !self.needs_code(user),
        }
    }

    fn next_step(&self, user: &User) -> Option<NextStep> {
        let (methods, needs_code) = (LoginMethods::over_ssh(&user.filters), self.needs_code(user));
        if self.method == "publickey" && !methods.key {
            let prompt = if needs_code { Prompt::Code } else { Prompt::Password };
            return Some(NextStep {
                password: methods.key_then_password,
                prompt: methods.key_then_prompt.then_some(prompt),
            });
        }
        needs_code.then_some(NextStep { password: false, prompt: Some(Prompt::Code) })
    }

    fn add_step(&self, proof: &mut Proof, user: &User) -> Result<(), Decision> {
        match self.credential {
            Credential::Answer(_) => {}
            Credential::Certificate(certificate) => {
                proof.key = Some(self.check_certificate(user, certificate).map_err(Decision::Rejected)?.to_string());
                proof.steps.push(CERTIFICATE_METHOD);
            }
            Credential::PublicKey(key) => {
                proof.key = self.key_suffix(user, key);
                proof.steps.push(self.method);
            }
            _ => proof.steps.push(self.method.trim_start_matches("publickey+")),
        }
        Ok(())
    }

    fn key_suffix(&self, user: &User, key: &PublicKey) -> Option<String> {
        let line = user.public_keys.iter().find(|line| PublicKey::parse_line(line).is_ok_and(|known| known == *key))?;
        method_of_key(line).split_once(':').map(|(_, suffix)| suffix.to_owned())
    }

    async fn spend(&self, user: &User, code: &Secret) -> Result<LogIndex, Decision> {
        let (services, owner) = (&self.core.services, TotpOwner::User(user.username.clone()));
        let spent = match &services.config.codes {
            Some(codes) => codes.spend(&*services.cluster, owner, code.expose(), self.election_wait()).await,
            None => Err(CodeError::NoSecret),
        };
        spent.map_err(|error| match error {
            CodeError::Unavailable(why) => Decision::Unavailable(why),
            CodeError::Used => Decision::SpentCode,
            refused => Decision::Rejected(RefusalCause::Code.because(refused.to_string())),
        })
    }
}
