//! The authentication callbacks. They count attempts, allow one user name per connection, and report each outcome in a
//! form that clients display correctly.

use std::sync::Arc;
use std::time::Duration;

use flotilla_auth::{PublicKey, Secret};
use flotilla_session::{AdmittedSession, AuthOutcome, Credential};
use russh::Disconnect;
use russh::keys::{Algorithm, PublicKeyBase64};
use russh::server::{Auth, PublicKeyOffer, Session, VerifiedPublicKey};
use tokio::time::Instant;

use super::{Ended, Handler, Tried};
use crate::policy;

/// The extra time to wait if the core misses its own deadline.
const OVERTIME: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Login {
    user: Option<String>,
    passwords: usize,
    offers: usize,
    /// The message for a client whose credential was correct but whose session was refused.
    refused: Option<String>,
    admitted: Option<AdmittedSession>,
}

impl Login {
    pub(super) fn session(&self) -> Option<&Arc<flotilla_session::Session>> {
        self.admitted.as_ref().map(AdmittedSession::session)
    }

    /// Checks that another attempt is allowed. The first attempt determines the user name.
    fn name(&mut self, user: &str) -> Result<(), Ended> {
        if self.refused.is_some() || self.admitted.is_some() {
            return Err(Ended::TooManyAttempts);
        }
        match &self.user {
            Some(known) if known != user => Err(Ended::UserChanged),
            Some(_) => Ok(()),
            None => {
                self.user = Some(user.to_owned());
                Ok(())
            }
        }
    }
}

/// Returns a rejection that lists all methods. Without the list, russh would stop offering the rejected one.
fn rejection() -> Auth {
    Auth::Reject { proceed_with_methods: Some(policy::methods()), partial_success: false }
}

impl Handler {
    /// Disconnects the client if the node has become unavailable since the connection began.
    pub(super) async fn say_if_unavailable(&self) {
        if let Some(reason) = self.peer.unavailable().await {
            self.peer.turn_away(reason).await;
        }
    }

    /// Rejects the `none` method, which clients use to learn the supported methods.
    pub(super) fn login_none(&mut self, user: &str) -> Result<Auth, Ended> {
        self.login.name(user)?;
        // If we are already disconnecting this client, its refusal has been recorded.
        if self.peer.tried() == Tried::Nothing {
            self.peer.shared.core.begin_login(&self.peer.connection, user);
        }
        Ok(rejection())
    }

    pub(super) async fn login_password(&mut self, user: &str, password: Secret) -> Result<Auth, Ended> {
        self.login.name(user)?;
        self.login.passwords += 1;
        let auth = self.decide(user, Credential::Password(password)).await?;
        if auth != Auth::Accept && self.login.passwords >= self.peer.shared.config.limits.password_attempts {
            self.peer
                .disconnect(Disconnect::NoMoreAuthMethodsAvailable, "Too many authentication failures".into())
                .await;
        }
        Ok(auth)
    }

    pub(super) async fn login_key_offered(&mut self, user: &str, offer: PublicKeyOffer<'_>) -> Result<Auth, Ended> {
        self.login.name(user)?;
        self.login.offers += 1;
        if self.login.offers > self.peer.shared.config.limits.key_offers {
            return Err(Ended::TooManyAttempts);
        }
        let Some(key) = usable_key(offer.public_key, offer.algorithm) else {
            let text = format!("the client offered a key to sign with as {}, which is not taken", offer.algorithm);
            self.peer.shared.core.refuse_kind_of_key(&self.peer.connection, user, text);
            return Ok(rejection());
        };
        match self.ask(user, Credential::PublicKeyOffer(key)).await? {
            AuthOutcome::KeyAcceptable => Ok(Auth::Accept),
            AuthOutcome::Rejected => Ok(rejection()),
            AuthOutcome::Unavailable(reason) => Err(Ended::Unavailable(reason)),
            AuthOutcome::Accepted(_) | AuthOutcome::AcceptedButRefused(_) => {
                Err(Ended::Unavailable("an offered key was taken for a signature".into()))
            }
        }
    }

    /// Authenticates with a key whose signature russh has verified. Only that proves that the client owns the key.
    pub(super) async fn login_key(&mut self, user: &str, key: VerifiedPublicKey<'_>) -> Result<Auth, Ended> {
        self.login.name(user)?;
        match usable_key(key.public_key, key.algorithm) {
            Some(key) => self.decide(user, Credential::PublicKey(key)).await,
            None => Ok(rejection()),
        }
    }

    /// Disconnects a client whose session was refused. This runs before russh flushes, so the reason directly follows
    /// the success message, where clients display it.
    pub(super) fn login_succeeded(&mut self, session: &mut Session) -> Result<(), Ended> {
        if let Some(text) = self.login.refused.as_deref() {
            self.peer.wire.say_goodbye();
            session.disconnect(Disconnect::TooManyConnections, text, "en")?;
        } else if self.login.admitted.is_none() {
            return Err(Ended::Unavailable("login without a session".into()));
        }
        Ok(())
    }

    async fn decide(&mut self, user: &str, credential: Credential) -> Result<Auth, Ended> {
        match self.ask(user, credential).await? {
            AuthOutcome::Accepted(admitted) => {
                self.peer.login_over(admitted.session());
                self.peer.wire.log_in(Arc::clone(admitted.session()));
                self.login.admitted = Some(admitted);
                Ok(Auth::Accept)
            }
            AuthOutcome::AcceptedButRefused(text) => {
                self.login.refused = Some(text);
                Ok(Auth::Accept)
            }
            AuthOutcome::Rejected => Ok(rejection()),
            AuthOutcome::Unavailable(reason) => Err(Ended::Unavailable(reason)),
            AuthOutcome::KeyAcceptable => Err(Ended::Unavailable("a signature was taken for an offer".into())),
        }
    }

    /// Authenticates with the core. The socket is not read meanwhile, so this also watches the deadline and the
    /// client's close.
    async fn ask(&self, user: &str, credential: Credential) -> Result<AuthOutcome, Ended> {
        let peer = &self.peer;
        let is_offer = matches!(credential, Credential::PublicKeyOffer(_));
        let deadline = peer.wire.login_deadline().min(Instant::now() + peer.shared.config.limits.authentication);
        let outcome = tokio::select! {
            outcome = peer.shared.core.authenticate(&peer.connection, user, credential, deadline) => outcome,
            () = peer.wire.socket.client_left() => return Err(Ended::ClientLeft),
            reason = peer.connection.gate().closed() => return Err(Ended::Cut(reason.to_string())),
            () = tokio::time::sleep_until(deadline + OVERTIME) => {
                return Err(Ended::Unavailable("login took too long".into()));
            }
        };
        match &outcome {
            // This is no offence, because clients offer their keys in turn until one is acceptable.
            AuthOutcome::Rejected if is_offer => {}
            AuthOutcome::Rejected => peer.note_tried(Tried::WrongCredential),
            AuthOutcome::AcceptedButRefused(_) | AuthOutcome::Unavailable(_) => peer.note_tried(Tried::Blameless),
            AuthOutcome::KeyAcceptable | AuthOutcome::Accepted(_) => {}
        }
        Ok(outcome)
    }
}

/// Converts the key if our policy accepts it. `ssh-rsa`, which signs with SHA-1, is refused.
fn usable_key(key: &russh::keys::PublicKey, algorithm: &Algorithm) -> Option<PublicKey> {
    if matches!(algorithm, Algorithm::Rsa { hash: None }) {
        return None;
    }
    PublicKey::from_blob(&key.public_key_bytes()).ok()
}
