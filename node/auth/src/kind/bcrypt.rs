//! bcrypt, and the variants of Django and WordPress that hash a digest of the password.

use aws_lc_rs::hmac;
use base64ct::{Base64, Encoding};
use sha2::{Digest, Sha256};

use super::{Hash, ParseResult};

const NS_PER_ROUND: u64 = 65_000;
/// The number of password bytes that bcrypt reads.
const READ_BYTES: usize = 72;

pub(super) fn parse(text: &str) -> ParseResult {
    let of_digest = text.strip_prefix("bcrypt_sha256$");
    let of_wordpress = text.strip_prefix("$wp");
    let hash = of_digest.or(of_wordpress).unwrap_or(text).to_owned();
    let is_of_digest = of_digest.is_some();
    let is_of_wordpress = of_wordpress.is_some();
    match hash.parse::<bcrypt::HashParts>().ok()?.get_cost() {
        // `$2x$` marks hashes of a faulty implementation, which the library does not imitate.
        cost if cost < 4 || hash.starts_with("$2x$") => None,
        15.. => Some(Err("bcrypt's cost 14")),
        cost => Some(Ok(Hash::new(NS_PER_ROUND << cost, 0, move |password| {
            let digest = is_of_digest.then(|| hex::encode(Sha256::digest(password)));
            let digest = digest.or(is_of_wordpress.then(|| wordpress_digest(password)));
            bcrypt::verify(digest.as_ref().map_or(password, String::as_bytes), &hash).unwrap_or(false)
        }))),
    }
}

/// Returns what `wp_check_password` passes to bcrypt since WordPress 6.8.
fn wordpress_digest(password: &[u8]) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA384, b"wp-sha384");
    Base64::encode_string(hmac::sign(&key, password).as_ref())
}

/// Returns whether `hash` is bcrypt and `password` reaches bcrypt's limit of 72 bytes. If so, passwords that differ
/// only after the limit match the hash too.
pub(crate) fn ignores_tail(hash: &str, password: &[u8]) -> bool {
    hash.starts_with("$2") && password.len() >= READ_BYTES
}
