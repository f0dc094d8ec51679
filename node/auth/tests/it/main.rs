//! Tests of password hashes, the verifier, public keys and text decoding.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod foreign;
mod keys;
mod passwords;
mod stored;
mod texts;
