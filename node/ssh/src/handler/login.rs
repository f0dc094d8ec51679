//! The authentication callbacks. They count attempts, allow one user name per connection, and report each outcome in a
//! form that clients display correctly.

use std::sync::Arc;
use std::time::Duration;

use flotilla_session::{AdmittedSession, AuthOutcome, Credential};
use russh::keys::Algorithm;
use russh::server::{Auth, PublicKeyOffer, Session};
use russh::{Disconnect, MethodKind, MethodSet};
use tokio::time::Instant;

use super::keys::usable_certificate;
use super::{AttemptOutcome, Handler, HandlerError};
use crate::policy;

/// The extra time to wait for `Core::authenticate` to return after its deadline has passed.
const DEADLINE_SLACK: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Login {
    user: Option<String>,
    /// The number of wrong passwords and codes.
    wrong_secrets: usize,
    pub(super) prompts: usize,
    offers: usize,
    /// The algorithm of the last offered key. russh takes a signature only by that key.
    signature: Option<Algorithm>,
    /// The message for a client whose credential was correct but whose session was refused.
    refused: Option<String>,
    admitted: Option<AdmittedSession>,
}

impl Login {
    pub(super) fn session(&self) -> Option<&Arc<flotilla_session::Session>> {
        self.admitted.as_ref().map(AdmittedSession::session)
    }

    /// Checks that another login attempt is allowed. All attempts on a connection must use the same user name.
    pub(super) fn check_attempt(&mut self, user: &str) -> Result<(), HandlerError> {
        if self.refused.is_some() || self.admitted.is_some() {
            return Err(HandlerError::TooManyAttempts);
        }
        match &self.user {
            Some(known) if known != user => Err(HandlerError::UserChanged),
            Some(_) => Ok(()),
            None => {
                self.user = Some(user.to_owned());
                Ok(())
            }
        }
    }
}

impl Handler {
    pub(super) fn rejection(&self) -> Auth {
        self.next_methods(false)
    }

    /// Lists the methods that can continue. Without the list, russh would stop offering the method that just failed.
    fn next_methods(&self, partial_success: bool) -> Auth {
        let methods = policy::methods(&self.peer.shared.config.limits, self.peer.connection.login.next_step());
        Auth::Reject { proceed_with_methods: Some(methods), partial_success }
    }

    /// Disconnects the client if the node has become unavailable since the connection began.
    pub(super) async fn disconnect_if_unavailable(&self) {
        if let Some(reason) = self.peer.unavailable().await {
            self.peer.turn_away(reason).await;
        }
    }

    /// Rejects the `none` method, which clients use to learn the supported methods.
    pub(super) fn login_none(&mut self, user: &str) -> Result<Auth, HandlerError> {
        self.login.check_attempt(user)?;
        // If we are already disconnecting this client, its refusal has been recorded.
        if self.peer.tried() == AttemptOutcome::Nothing {
            self.peer.shared.core.begin_login(&self.peer.connection, user);
        }
        Ok(self.rejection())
    }

    /// Authenticates with a password or a one-time code.
    pub(super) async fn login_secret(&mut self, user: &str, secret: Credential) -> Result<Auth, HandlerError> {
        self.login.check_attempt(user)?;
        let auth = self.decide(user, secret).await?;
        if self.peer.connection.login.has_directory_failed() {
            return Ok(auth);
        }
        self.login.wrong_secrets += usize::from(matches!(auth, Auth::Reject { partial_success: false, .. }));
        if self.login.wrong_secrets >= self.peer.shared.config.limits.password_attempts {
            self.peer
                .disconnect(Disconnect::NoMoreAuthMethodsAvailable, "Too many authentication failures".into())
                .await;
        }
        Ok(auth)
    }

    pub(super) async fn login_key_offered(
        &mut self,
        user: &str,
        offer: PublicKeyOffer<'_>,
    ) -> Result<Auth, HandlerError> {
        self.login.check_attempt(user)?;
        self.login.offers += 1;
        if self.login.offers > self.peer.shared.config.limits.key_offers {
            return Err(HandlerError::TooManyAttempts);
        }
        let key = match self.usable_key(offer.public_key, offer.algorithm) {
            Ok(key) => key,
            Err(why) => {
                self.peer.shared.core.refuse_kind_of_key(&self.peer.connection, user, &why);
                return Ok(self.rejection());
            }
        };
        self.login.signature = Some(offer.algorithm.clone());
        if let Some(Credential::Certificate(certificate)) = offer.certificate.and_then(usable_certificate) {
            let is_invited = self.peer.shared.core.invite_certificate(&self.peer.connection, user, &certificate).await;
            return Ok(if is_invited { Auth::Accept } else { self.rejection() });
        }

        match self.authenticate(user, Credential::PublicKeyOffer(key)).await? {
            AuthOutcome::KeyAcceptable => Ok(Auth::Accept),
            AuthOutcome::Rejected | AuthOutcome::Declined | AuthOutcome::NoGuess => Ok(self.rejection()),
            // The client signs, and then reads the reason.
            AuthOutcome::Unavailable(reason) => self.say_try_later(reason).await.map(|()| Auth::Accept),
            AuthOutcome::Accepted(_) | AuthOutcome::AcceptedButRefused(_) | AuthOutcome::More => {
                Err(HandlerError::Unavailable("an offered key was taken for a signature".into()))
            }
        }
    }

    /// Authenticates with a key or certificate whose signature russh has verified. `None` stands for an unusable one.
    pub(super) async fn login_signed(&mut self, user: &str, key: Option<Credential>) -> Result<Auth, HandlerError> {
        self.login.check_attempt(user)?;
        if let Some(algorithm) = &self.login.signature {
            self.peer.connection.login.note_signature(algorithm.as_str());
        }
        match key {
            Some(key) => self.decide(user, key).await,
            None => Ok(self.rejection()),
        }
    }

    /// Runs after a successful authentication, and announces the host keys. If the session was refused, it
    /// disconnects the client instead.
    ///
    /// russh has not written its output yet, so the reason directly follows the success message. Clients display it in
    /// that position.
    pub(super) fn login_succeeded(&mut self, session: &mut Session) -> Result<(), HandlerError> {
        if let Some(text) = self.login.refused.as_deref() {
            self.peer.stream.note_disconnect();
            return Ok(session.disconnect(Disconnect::TooManyConnections, text, "en")?);
        }
        if self.login.admitted.is_none() {
            return Err(HandlerError::Unavailable("login without a session".into()));
        }
        self.announce_host_keys(session)
    }

    async fn decide(&mut self, user: &str, credential: Credential) -> Result<Auth, HandlerError> {
        let is_key = matches!(credential, Credential::PublicKey(_) | Credential::Certificate(_));
        match self.authenticate(user, credential).await? {
            AuthOutcome::Accepted(admitted) => {
                self.peer.complete_login(admitted.session());
                self.peer.stream.log_in(Arc::clone(admitted.session()));
                self.login.admitted = Some(admitted);
                Ok(Auth::Accept)
            }
            AuthOutcome::AcceptedButRefused(text) => {
                self.login.refused = Some(text);
                Ok(Auth::Accept)
            }
            AuthOutcome::Rejected | AuthOutcome::Declined | AuthOutcome::NoGuess => Ok(self.rejection()),
            // A client in batch mode would show any reply to its signature as "Permission denied".
            AuthOutcome::Unavailable(reason) if is_key => Err(HandlerError::Unavailable(reason)),
            // A client that can repeat no method and has one left shows the reason, and not "Permission denied".
            AuthOutcome::Unavailable(reason) => self.say_try_later(reason).await.map(|()| Auth::Reject {
                proceed_with_methods: Some(MethodSet::from(&[MethodKind::KeyboardInteractive][..])),
                partial_success: false,
            }),
            AuthOutcome::More => {
                self.peer.stream.note_first_step();
                Ok(self.next_methods(true))
            }
            AuthOutcome::KeyAcceptable => Err(HandlerError::Unavailable("a signature was taken for an offer".into())),
        }
    }

    /// Disconnects with the reason if a directory has failed. russh sends a reply first, and reads nothing after it.
    /// Any other failure closes the connection at once, so that the client goes to another node.
    async fn say_try_later(&self, reason: String) -> Result<(), HandlerError> {
        if !self.peer.connection.login.has_directory_failed() {
            return Err(HandlerError::Unavailable(reason));
        }
        self.peer.disconnect(Disconnect::ServiceNotAvailable, reason).await;
        Ok(())
    }

    /// Checks a credential with `Core::authenticate`. russh does not read the socket meanwhile, so this function itself
    /// fails if the deadline passes or the client disconnects.
    async fn authenticate(&self, user: &str, credential: Credential) -> Result<AuthOutcome, HandlerError> {
        let peer = &self.peer;
        let is_offer = matches!(credential, Credential::PublicKeyOffer(_));
        let deadline = peer.stream.login_deadline().min(Instant::now() + peer.shared.config.limits.authentication);
        let outcome = tokio::select! {
            outcome = peer.shared.core.authenticate(&peer.connection, user, credential, deadline) => outcome,
            () = peer.stream.socket.client_left() => return Err(HandlerError::ClientLeft),
            reason = peer.connection.gate().closed() => return Err(HandlerError::Cut(reason.to_string())),
            () = tokio::time::sleep_until(deadline + DEADLINE_SLACK) => {
                return Err(HandlerError::Unavailable("login took too long".into()));
            }
        };
        match &outcome {
            // This is no offence, because clients offer their keys in turn until one is acceptable.
            AuthOutcome::Rejected if is_offer => {}
            // A guesser must not clear its record by making a directory fail.
            AuthOutcome::Declined | AuthOutcome::NoGuess | AuthOutcome::Unavailable(_)
                if peer.tried() == AttemptOutcome::WrongCredential => {}
            AuthOutcome::Declined if is_offer => peer.note_tried(AttemptOutcome::Blameless),
            AuthOutcome::Rejected => peer.note_tried(AttemptOutcome::WrongCredential),
            AuthOutcome::AcceptedButRefused(_) | AuthOutcome::NoGuess | AuthOutcome::Unavailable(_) => {
                peer.note_tried(AttemptOutcome::Blameless)
            }
            AuthOutcome::KeyAcceptable | AuthOutcome::Accepted(_) | AuthOutcome::More | AuthOutcome::Declined => {}
        }
        Ok(outcome)
    }
}
