//! PBKDF2 (RFC 8018) as SFTPGo, passlib and Django write it.

use std::num::NonZeroU32;

use aws_lc_rs::pbkdf2::{PBKDF2_HMAC_SHA1, PBKDF2_HMAC_SHA256, PBKDF2_HMAC_SHA512, verify};

use super::{Hash, ParseResult, base64, fields};

const NS_PER_ITERATION: u64 = 250;
const MAX_ITERATIONS: u64 = 2_000_000;

pub(super) fn parse(text: &str) -> ParseResult {
    let [head, iterations, salt, digest] = fields(text)[..] else { return None };
    let (algorithm, block, weight) = match head {
        "pbkdf2" | "pbkdf2-sha1" | "pbkdf2_sha1" | "pbkdf2-b64salt-sha1" => (PBKDF2_HMAC_SHA1, 20, 1),
        "pbkdf2-sha256" | "pbkdf2_sha256" | "pbkdf2-b64salt-sha256" => (PBKDF2_HMAC_SHA256, 32, 1),
        "pbkdf2-sha512" | "pbkdf2-b64salt-sha512" => (PBKDF2_HMAC_SHA512, 64, 2),
        _ => return None,
    };
    let expected = base64(digest).filter(|digest| digest.len() >= 16)?;
    // An unpadded digest is either passlib's, which is one block long, or was truncated by a short database column.
    if !digest.len().is_multiple_of(4) && (expected.len() != block || digest.ends_with('=')) {
        return None;
    }
    let salt = if is_passlib_format(text) || head.contains("b64salt") { base64(salt)? } else { salt.into() };
    let iterations: NonZeroU32 = iterations.parse().ok()?;
    let work = u64::from(iterations.get()) * weight * expected.len().div_ceil(block) as u64;
    if work > MAX_ITERATIONS {
        return Some(Err("2,000,000 iterations of PBKDF2 (SHA-512: 1,000,000)"));
    }
    Some(Ok(Hash::new(work * NS_PER_ITERATION, 0, move |password| {
        verify(algorithm, iterations, &salt, password, &expected).is_ok()
    })))
}

/// Returns whether the hash is in passlib's format, which shares its prefixes with SFTPGo's. passlib encodes the salt
/// and uses no padding. SFTPGo stores the salt as text and pads the digest.
pub(crate) fn is_passlib_format(text: &str) -> bool {
    text.starts_with("$pbkdf2") && text.rsplit('$').next().is_some_and(|digest| !digest.len().is_multiple_of(4))
}
