//! Time-based one-time codes (RFC 6238) as authenticator apps make them: SHA-1, six digits, 30 seconds.

use aws_lc_rs::hmac;
use data_encoding::BASE32_NOPAD;
use subtle::ConstantTimeEq;

use crate::Secret;

pub const DIGITS: usize = 6;
const STEP_SECONDS: u64 = 30;

#[derive(Debug, thiserror::Error)]
#[error("it must be the base32 text of 10 to 64 bytes")]
pub struct InvalidSecret;

/// Generates a secret of 160 bits, in base32.
pub fn new_secret() -> String {
    BASE32_NOPAD.encode(&rand::random::<[u8; 20]>())
}

/// Decodes a secret. Case, spaces and padding do not matter.
pub fn decode(text: &str) -> Result<Secret, InvalidSecret> {
    let text = String::from_iter(text.split_ascii_whitespace()).to_ascii_uppercase();
    let bytes = BASE32_NOPAD.decode(text.trim_end_matches('=').as_bytes()).ok();
    bytes.filter(|bytes| (10..=64).contains(&bytes.len())).map(Secret::new).ok_or(InvalidSecret)
}

/// Returns the latest step whose code is `code`. The client's clock may be off by one step.
pub fn matching_step(secret: &Secret, code: &[u8], unix_seconds: u64) -> Option<u64> {
    let code = Vec::from_iter(code.iter().copied().filter(|byte| !byte.is_ascii_whitespace()));
    let now = unix_seconds / STEP_SECONDS;
    (now.saturating_sub(1)..=now + 1).filter(|step| code_of(secret, *step).as_bytes().ct_eq(&code).into()).max()
}

/// Computes the code of a step (RFC 4226, section 5.3).
pub fn code_of(secret: &Secret, step: u64) -> String {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.expose()), &step.to_be_bytes());
    let tag = tag.as_ref();
    let at = usize::from(tag[19] & 0x0f);
    let number = u32::from_be_bytes([tag[at] & 0x7f, tag[at + 1], tag[at + 2], tag[at + 3]]);
    format!("{:0DIGITS$}", number % 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_codes_of_rfc_6238_hold_for_one_step_either_way() {
        let secret = decode("gezd gnbv gy3t qojq GEZDGNBVGY3TQOJQ").unwrap();
        for (time, code) in [(1_111_111_109, "081804"), (1_234_567_890, "005 924"), (20_000_000_000, "353130")] {
            let found = [0, 30, 60, 90, 120].map(|late| matching_step(&secret, code.as_bytes(), time - 60 + late));
            let step = Some(time / 30);
            assert_eq!(found, [None, step, step, step, None]);
        }
        for code in ["", "5924", "0059240"] {
            assert_eq!(matching_step(&secret, code.as_bytes(), 1_234_567_890), None);
        }
    }
}
