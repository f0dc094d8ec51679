//! The credentials that a front end passes in at a login, and the outcomes that it gets back.

mod admit;
mod authenticate;
mod external;
pub mod filters;
mod guesses;
mod offers;
pub(crate) mod owner;
pub mod portal;
mod steps;
mod system;
mod upgrade;
mod verify;

use std::sync::Arc;

pub use flotilla_auth::certificate::Certificate;
pub use flotilla_auth::{PublicKey, Secret};

pub use crate::connection::login_progress::{LoginProgress, NextStep, Prompt};
pub use crate::credentials::Credential;
pub use crate::credentials::codes::{CodeError, Codes, Sealer};
use crate::session::Session;

/// The result of a login attempt.
pub enum AuthOutcome {
    Accepted(AdmittedSession),
    /// The offered key will be accepted if the client signs with it.
    KeyAcceptable,
    /// The credential is right, and [`LoginProgress::next_step`] says what must follow.
    More,
    /// A key or certificate is rejected, but it was no guess: the server had asked for that signature, or no directory
    /// could check the offer.
    Declined,
    /// A password or one-time code is rejected, but it was no guess. For example, another connection has used the code.
    NoGuess,
    /// The credential is valid, but no session can be opened. The text gives the reason, in at most 400 bytes.
    ///
    /// Send it as a disconnect after an authentication success. After a failure, clients show "Permission denied"
    /// instead.
    AcceptedButRefused(String),
    Rejected,
    /// The login cannot be decided now. Disconnect with this reason or close, but never report a wrong credential.
    Unavailable(String),
}

/// An admitted session, which the front end holds for the life of the connection. Dropping it ends the session.
pub struct AdmittedSession {
    session: Arc<Session>,
}

impl AdmittedSession {
    pub(crate) fn new(session: Arc<Session>) -> Self {
        AdmittedSession { session }
    }

    pub fn session(&self) -> &Arc<Session> {
        &self.session
    }
}

impl Drop for AdmittedSession {
    fn drop(&mut self) {
        self.session.finish("connection closed");
    }
}
