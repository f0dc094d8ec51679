//! What a client proves its identity with, and the services outside the core that check it.

pub(crate) mod codes;
pub mod directory;
pub mod recheck;

use flotilla_auth::certificate::Certificate;
use flotilla_auth::{PublicKey, Secret};

/// A credential that a client presents.
pub enum Credential {
    /// A password of at most 1 KiB. Longer ones are rejected at the same cost.
    Password(Secret),
    /// An unsigned query whether a key is acceptable. It gets `KeyAcceptable` or `Rejected`, and opens no session.
    PublicKeyOffer(PublicKey),
    /// A key whose signature the front end has verified.
    PublicKey(PublicKey),
    Certificate(Box<Certificate>),
    /// The answer to a keyboard-interactive prompt.
    Answer(Secret),
    /// The kernel reports that the peer of a local socket runs as this user.
    System,
    /// A ticket or a link of the portal, which the core has found in the state. A recheck has it too.
    Pass,
}

impl Credential {
    /// Returns the login method's name, as used in records and filters.
    pub fn method(&self) -> &'static str {
        match self {
            Credential::Password(_) => "password",
            Credential::PublicKeyOffer(_) | Credential::PublicKey(_) | Credential::Certificate(_) => "publickey",
            Credential::Answer(_) => "keyboard-interactive",
            Credential::System => "system",
            Credential::Pass => "ticket",
        }
    }
}
