//! The supported kinds of password hash. Each submodule parses one kind, bounds its cost and verifies it.

pub(crate) mod argon2;
pub(crate) mod bcrypt;
pub(crate) mod des_crypt;
mod digest;
mod md5_crypt;
pub(crate) mod pbkdf2;
mod phpass;
mod scrypt;
mod sha_crypt;
mod yescrypt;

use std::time::Duration;

use base64ct::{Base64ShaCrypt, Base64Unpadded, Encoding};
use subtle::ConstantTimeEq;

use crate::password::{Cost, HashError};
use crate::stored::{self, HashKind, PasswordForm};

/// The longest hash that the Raft log accepts.
const MAX_HASH_BYTES: usize = 512;

type Check = Box<dyn FnOnce(&[u8]) -> bool>;

/// A well-formed hash whose cost is within bounds.
pub(crate) struct Hash {
    pub cost: Cost,
    pub verify: Check,
}

impl Hash {
    fn new(time_ns: u64, memory_bytes: u64, verify: impl FnOnce(&[u8]) -> bool + 'static) -> Hash {
        Hash { cost: Cost { time: Duration::from_nanos(time_ns), memory_bytes }, verify: Box::new(verify) }
    }
}

/// The result of parsing a hash. `None` means malformed. An error names the cost limit that the hash exceeds.
type ParseResult = Option<Result<Hash, &'static str>>;

pub(crate) fn parse(text: &str) -> Result<Hash, HashError> {
    let PasswordForm::Known(kind) = stored::read(text) else {
        return Err(stored::kind_by_prefix(text).map_or(HashError::Unknown, HashError::Damaged));
    };
    let text = &*stored::canonical(text);
    let parsed = match kind {
        HashKind::GostYescrypt => return Err(HashError::NotVerified(kind)),
        _ if text.len() > MAX_HASH_BYTES => None,
        HashKind::Argon2id | HashKind::Argon2 => argon2::parse(text),
        HashKind::Bcrypt => bcrypt::parse(text),
        HashKind::DesCrypt => des_crypt::parse(text),
        HashKind::Md5Crypt => md5_crypt::parse(text),
        HashKind::ShaCrypt => sha_crypt::parse(text),
        HashKind::Yescrypt => yescrypt::parse(text),
        HashKind::Scrypt => scrypt::parse(text),
        HashKind::Pbkdf2 => pbkdf2::parse(text),
        HashKind::Digest if text.starts_with("$salted-") => digest::parse_salted(text),
        HashKind::Digest if text.starts_with('$') => phpass::parse(text),
        HashKind::Digest => digest::parse(text),
    };
    parsed.ok_or(HashError::Damaged(kind))?.map_err(HashError::TooCostly)
}

/// Splits a hash at its dollar signs.
fn fields(text: &str) -> Vec<&str> {
    text.strip_prefix('$').unwrap_or(text).split('$').collect()
}

/// Decodes base64 with or without padding. Accepts passlib's `.` for `+`.
fn base64(text: &str) -> Option<Vec<u8>> {
    Base64Unpadded::decode_vec(&text.trim_end_matches('=').replace('.', "+")).ok()
}

/// Decodes the base64 of `crypt`, which has its own alphabet and puts the lowest bits first.
fn crypt64(text: &str) -> Option<Vec<u8>> {
    Base64ShaCrypt::decode_vec(text).ok()
}

/// Decodes a number of at most five digits in the `crypt` alphabet.
fn crypt_number(digits: &str) -> Option<u32> {
    let value = |digit| "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz".find(digit);
    digits.chars().rev().try_fold(0, |number, digit| Some(number << 6 | value(digit)? as u32))
}

fn constant_time_eq(computed: &[u8], expected: &[u8]) -> bool {
    computed.ct_eq(expected).into()
}
