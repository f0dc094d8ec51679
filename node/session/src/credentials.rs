//! What a client proves its identity with, and the services outside the core that check it.

pub(crate) mod codes;
pub mod directory;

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
    /// The answer to a keyboard-interactive [`Prompt`].
    Answer(Secret),
    /// The kernel reports that the peer of a local socket runs as this user.
    System,
}
