//! What a front end says and hears at a login.

mod admit;
mod authenticate;
mod judge;
mod offers;
mod outside;
mod owner;
mod upgrade;

use std::sync::Arc;

pub use flotilla_auth::{PublicKey, Secret};

use crate::session::Session;

/// What a client presents.
pub enum Credential {
    /// At most 1 KiB; longer ones are rejected at equal cost.
    Password(Secret),
    /// Would this key do? No signature yet: answered `KeyAcceptable` or `Rejected`, no session is opened.
    PublicKeyOffer(PublicKey),
    /// The front end has verified a signature by this key.
    PublicKey(PublicKey),
    /// The kernel says that the process at the other end of a local socket runs as this user.
    System,
}

impl Credential {
    /// The login method as records and filters name it.
    pub fn method(&self) -> &'static str {
        match self {
            Credential::Password(_) => "password",
            Credential::PublicKeyOffer(_) | Credential::PublicKey(_) => "publickey",
            Credential::System => "system",
        }
    }
}

/// The answer to a credential.
pub enum AuthOutcome {
    Accepted(Admitted),
    /// An offered key would be taken if it signs.
    KeyAcceptable,
    /// The credential was right, but no session is to be had. The text (at most 400 bytes) says why: send it as a disconnect
    /// after a success, since after a failure clients show "Permission denied" instead.
    AcceptedButRefused(String),
    Rejected,
    /// Nothing can be said now: a disconnect with this reason or a close, never a failure of the credential.
    Unavailable(String),
}

/// An admitted session. The front end keeps it as long as the connection lives: dropping it ends the session.
pub struct Admitted {
    session: Arc<Session>,
}

impl Admitted {
    pub(crate) fn new(session: Arc<Session>) -> Self {
        Admitted { session }
    }

    pub fn session(&self) -> &Arc<Session> {
        &self.session
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.session.finish("connection closed");
    }
}
