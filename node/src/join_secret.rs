//! Reads the join secret, and refuses one that is too short to be safe.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use flotilla_auth::{secret_file, text};
use flotilla_raft::JoinSecret;

const KEY: &str = "join.secret_file";
const MIN_BITS: usize = 32 * 8;
/// The fewest different characters. 64 random hexadecimal digits have fewer with a chance below one in 10^11.
const MIN_VARIETY: usize = 10;

pub fn read(file: &Path) -> Result<JoinSecret> {
    let content = secret_file::bytes(KEY, file)?;
    let secret = parse(&content).with_context(|| format!("{KEY} = {}", file.display()))?;
    Ok(JoinSecret::new(&secret))
}

/// Returns the secret's bytes. Text loses its encoding and its white space, so that copies from any editor are equal.
fn parse(content: &[u8]) -> Result<Vec<u8>> {
    let (secret, bits_per_byte) = match printable(content) {
        Some(text) if text.bytes().all(|byte| byte.is_ascii_hexdigit()) => (text.into_bytes(), 4),
        Some(text) => (text.into_bytes(), 6),
        None => (content.to_vec(), 8),
    };

    let is_long = secret.len() * bits_per_byte >= MIN_BITS;
    let is_varied = BTreeSet::from_iter(&secret).len() >= MIN_VARIETY;
    ensure!(is_long && is_varied, "it holds fewer than 32 random bytes: make it with `openssl rand -hex 32`");
    Ok(secret)
}

/// Returns the content without white space, if it is text. Raw bytes may look like UTF-16, but not like ASCII in it.
fn printable(content: &[u8]) -> Option<String> {
    let decoded = text::decode(content).ok()?;
    if !decoded.is_ascii() && str::from_utf8(content).is_err() {
        return None;
    }
    Some(decoded.split_whitespace().collect())
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn random_secrets_pass_from_32_bytes_on_however_they_are_saved() {
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..2_000 {
            let raw: [u8; 32] = random.random();
            assert_eq!(parse(&raw).unwrap(), raw);
            assert!(parse(&raw[1..]).is_err());

            let clean = hex::encode(raw);
            let wide = Vec::from_iter(format!("\u{feff}{clean}\r\n").encode_utf16().flat_map(u16::to_le_bytes));
            let wrapped = format!("\u{feff} {}\r\n{}\n\n", &clean[..40], &clean[40..]);
            for saved in [clean.as_bytes(), &wide, wrapped.as_bytes()] {
                assert_eq!(parse(saved).unwrap(), clean.as_bytes());
            }
            assert!(parse(&clean.as_bytes()[1..]).is_err());
        }
    }

    #[test]
    fn base64_passes_and_a_typed_secret_does_not() {
        assert!(parse(b"q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83vEjRWeJA=\n").is_ok());

        for weak in ["", "\n", "a passphrase with more than 32 characters", &"changeme".repeat(10)] {
            assert!(parse(weak.as_bytes()).is_err(), "{weak:?}");
        }
    }
}
