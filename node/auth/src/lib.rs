//! Password hashes, SSH public keys and algorithms, address ranges and the reading of input files. This crate knows no
//! sockets or sessions.

pub mod algorithms;
pub mod certificate;
pub mod decoy;
pub mod foreign;
pub mod key;
mod kind;
pub mod name;
pub mod number;
pub mod password;
pub mod secret;
pub mod secret_file;
pub mod size;
pub mod stored;
pub mod text;
pub mod totp;
pub mod utc;
pub mod verifier;

pub use flotilla_model::{Cidr, InvalidCidr};
pub use key::{InvalidKey, KeyKind, PublicKey};
pub use password::{HashError, hash_password, verify_password};
pub use secret::Secret;
pub use verifier::{Verdict, Verifier, VerifierConfig};
