//! Credentials: password hashes, SSH public keys, the text that they come in and the addresses that may use them. Knows no socket and no session.

pub mod cidr;
pub mod decoy;
pub mod key;
mod kind;
mod memory;
pub mod name;
pub mod password;
pub mod secret;
pub mod stored;
pub mod text;
pub mod verifier;

pub use cidr::{Cidr, InvalidCidr};
pub use key::{InvalidKey, KeyKind, PublicKey};
pub use password::{HashError, hash_password, verify_password};
pub use secret::Secret;
pub use verifier::{Verdict, Verifier, VerifierConfig};
