//! Reads the join secret, and refuses one that is too short to be safe.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use flotilla_auth::{secret_file, text};
use flotilla_raft::JoinSecret;

const KEY: &str = "join.secret_file";
const MIN_BITS: usize = 32 * 8;
/// A secret that repeats a run of this length was typed, like `changeme` ten times. 64 random hexadecimal digits do so
/// with a chance below one in 10^11.
const MAX_REPEATED_BYTES: usize = 12;

pub fn read(file: &Path) -> Result<JoinSecret> {
    let content = secret_file::bytes(KEY, file)?;
    let secret = parse(&content).with_context(|| format!("{KEY} = {}", file.display()))?;
    Ok(JoinSecret::new(&secret))
}

/// Returns the secret's bytes. Text loses its encoding, its line ends and its indentation, so that copies from any editor are equal.
fn parse(content: &[u8]) -> Result<Vec<u8>> {
    let (secret, bits_per_byte) = match printable(content) {
        Some(text) if text.bytes().all(|byte| byte.is_ascii_hexdigit()) => (text.into_bytes(), 4),
        Some(text) if is_base64(&text) => (text.into_bytes(), 6),
        // Other text is likely a placeholder, a path or a sentence, which every node would get alike.
        Some(text) => (text.into_bytes(), 0),
        None => (content.to_vec(), 8),
    };

    let is_long = secret.len() * bits_per_byte >= MIN_BITS;
    let runs = secret.windows(MAX_REPEATED_BYTES);
    let is_varied = BTreeSet::from_iter(runs.clone()).len() == runs.len();
    ensure!(
        is_long && is_varied,
        "it holds fewer than 32 random bytes, in hexadecimal or Base64: make it with `openssl rand -hex 32`"
    );
    Ok(secret)
}

/// Demands both cases of letters, or many paths would pass.
fn is_base64(text: &str) -> bool {
    let has_both_cases = text.contains(char::is_uppercase) && text.contains(char::is_lowercase);
    has_both_cases
        && text.trim_end_matches('=').bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(&byte))
}

/// Returns the content as one line, if it is text. Raw bytes may begin like UTF-16, but do not go on like ASCII in it.
fn printable(content: &[u8]) -> Option<String> {
    let decoded = text::decode(content).ok()?;
    if !decoded.is_ascii() && str::from_utf8(content).is_err() {
        return None;
    }
    Some(decoded.split(['\r', '\n']).map(str::trim).collect())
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
        assert!(parse(b"3m0Zt+Yb1kQv9sXe/7LpHc2RaW5uNd8FjT4GiyKoB6A=\n").is_ok());

        let typed = [
            "",
            "\n",
            "Correct horse battery staple and some more words here",
            "CHANGE-ME-replace-this-with-openssl-rand-hex-32",
            "{{ lookup('file', 'secrets/flotilla_join_secret_file') }}",
            "/etc/flotilla/secrets/production/cluster/joinsecret",
            &"0123456789abcdef".repeat(4),
            &"ChangeMe".repeat(10),
        ];
        for weak in typed {
            assert!(parse(weak.as_bytes()).is_err(), "{weak:?}");
        }
    }
}
