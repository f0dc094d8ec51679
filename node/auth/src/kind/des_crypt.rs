//! The original `crypt` of Unix, which MySQL's `ENCRYPT()` calls. Its hashes have no prefix, so they are stored after
//! LDAP's `{CRYPT}`.

use super::{Hash, ParseResult, constant_time_eq};
use crate::stored::is_des;

const TIME_NS: u64 = 10_000;
/// The number of password bytes that DES reads.
const READ_BYTES: usize = 8;
/// The digits that can end a hash. The last two bits are padding.
const LAST_DIGITS: &str = ".26AEIMQUYcgkosw";

pub(super) fn parse(text: &str) -> ParseResult {
    let hash = text.strip_prefix("{CRYPT}")?.to_owned();
    if hash.len() != 13 || !hash.ends_with(|digit| LAST_DIGITS.contains(digit)) {
        return None;
    }

    Some(Ok(Hash::new(TIME_NS, 0, move |password| {
        let computed = crypt3_rs::unix::crypt(password, &hash);

        // DES pads with NUL, and ignores each byte's highest bit. So these would match the hash of an empty password.
        let is_blank = password.iter().take(READ_BYTES).all(|byte| byte & 0x7f == 0);
        !is_blank
            && !password.contains(&0)
            && computed.is_ok_and(|computed| constant_time_eq(computed.as_bytes(), hash.as_bytes()))
    })))
}

/// Returns whether `hash` is DES and `password` reaches its limit of 8 bytes. If so, passwords that differ only after
/// the limit match the hash too.
pub(crate) fn ignores_tail(hash: &str, password: &[u8]) -> bool {
    is_des(hash) && password.len() >= READ_BYTES
}
