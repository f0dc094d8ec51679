//! Time-based one-time codes (RFC 6238) as authenticator apps make them: SHA-1, six digits, 30 seconds.

use data_encoding::BASE32_NOPAD;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use subtle::ConstantTimeEq;

use crate::Secret;

pub const DIGITS: usize = 6;
const STEP_SECONDS: u64 = 30;

#[derive(Debug, thiserror::Error)]
pub enum InvalidSecret {
    #[error("it must be base32 text, which has only the letters A to Z and the digits 2 to 7")]
    Letters,
    #[error("it must be the base32 text of 10 to 64 bytes")]
    Length,
    #[error("its {0} is not supported: codes have six digits, last 30 seconds and use SHA1")]
    Setting(&'static str),
}

/// Generates a secret of 160 bits, in base32.
pub fn new_secret() -> String {
    BASE32_NOPAD.encode(&rand::random::<[u8; 20]>())
}

/// Returns the address that an authenticator app reads from a QR code.
pub fn enrolment_uri(name: &str, secret: &str) -> String {
    let [name, secret] = [name, secret].map(|text| utf8_percent_encode(text, NON_ALPHANUMERIC));
    format!("otpauth://totp/Flotilla:{name}?secret={secret}&issuer=Flotilla")
}

/// Decodes a secret, or the `otpauth:` address that holds one. Case, spaces, dashes and padding do not matter.
pub fn decode(text: &str) -> Result<Secret, InvalidSecret> {
    crate::text::check_length(text).map_err(|_| InvalidSecret::Length)?;
    let text = text.trim().to_ascii_uppercase();
    let text = if text.starts_with("OTPAUTH:") { secret_in_address(&text)? } else { &text };
    let letters = text.replace("%3D", "").replace(|c: char| c.is_whitespace() || c == '-', "");
    // Apps ignore the spare bits of the last letter.
    let mut lenient = BASE32_NOPAD.specification();
    lenient.check_trailing_bits = false;
    let decoded = lenient.encoding().expect("base32 is valid").decode(letters.trim_end_matches('=').as_bytes());
    match decoded {
        Ok(bytes) if (10..=64).contains(&bytes.len()) => Ok(Secret::new(bytes)),
        Err(error) if error.kind == data_encoding::DecodeKind::Symbol => Err(InvalidSecret::Letters),
        _ => Err(InvalidSecret::Length),
    }
}

/// Returns the secret of an address in capitals. Other settings than ours would give other codes.
fn secret_in_address(address: &str) -> Result<&str, InvalidSecret> {
    let value = |name: &str| address.split(['?', '&']).skip(1).find_map(|pair| pair.strip_prefix(name));
    let settings = [("algorithm", "ALGORITHM=", "SHA1"), ("length", "DIGITS=", "6"), ("period", "PERIOD=", "30")];
    match settings.into_iter().find(|(_, name, ours)| value(name).is_some_and(|given| given != *ours)) {
        Some((what, ..)) => Err(InvalidSecret::Setting(what)),
        None if !address.starts_with("OTPAUTH://TOTP/") => Err(InvalidSecret::Setting("type")),
        None => value("SECRET=").ok_or(InvalidSecret::Length),
    }
}

/// Returns the latest step whose code is `code`. The client's clock may be off by one step.
pub fn matching_step(secret: &Secret, code: &[u8], unix_seconds: u64) -> Option<u64> {
    let code = Vec::from_iter(code.iter().copied().filter(|byte| !byte.is_ascii_whitespace()));
    let now = unix_seconds / STEP_SECONDS;
    (now.saturating_sub(1)..=now + 1).filter(|step| code_of(secret, *step).as_bytes().ct_eq(&code).into()).max()
}

/// Computes the code of a step.
pub fn code_of(secret: &Secret, step: u64) -> String {
    // A compliant generator would refuse the secrets of 80 bits that many servers have given out.
    let generator = totp_rs::Builder::new().with_secret(secret.expose().to_vec()).build_noncompliant();
    generator.generate(step * STEP_SECONDS).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_taken_as_apps_show_it() {
        let clean = decode("GEZDGNBVGY3TQOJQGEZDGNBVGY").unwrap();
        let address = "otpauth://totp/Acme:ann?secret=GEZDGNBVGY3TQOJQGEZDGNBVGY%3D%3D&digits=6";
        for text in ["gezd-gnbv-gy3t-qojq-gezd-gnbv-gy", "GEZDGNBVGY3TQOJQGEZDGNBVGZ", address] {
            assert_eq!(decode(text).unwrap().expose(), clean.expose(), "{text}");
        }
        assert!(matches!(decode(&address.replace("=6", "=8")), Err(InvalidSecret::Setting("length"))));
        assert!(matches!(decode("GEZDGNBVGY3TQOJ0"), Err(InvalidSecret::Letters)));
    }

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
