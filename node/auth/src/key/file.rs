//! Reads public keys as partners send them: as `authorized_keys` lines, in RFC 4716 format, as the public part of a
//! PuTTY file, or as bare base64. A mail program may have wrapped or quoted them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{InvalidKey, PublicKey};
use crate::stored::trimmed;
use crate::text;

/// An error from reading a public key file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyFileError {
    #[error("it holds no key")]
    Empty,
    #[error("this is a private key; the public one is in the file with .pub, or PuTTYgen saves it")]
    Private,
    #[error("this is a PEM file; `ssh-keygen -i -m PKCS8 -f FILE` (RSA: also `-m PEM`) converts it")]
    Pem,
    #[error("it is longer than 1 MiB")]
    TooLong,
    #[error("it ends within a key")]
    Unfinished,
    #[error(transparent)]
    Invalid(#[from] InvalidKey),
}

const BEGIN: &str = "---- BEGIN SSH2 PUBLIC KEY ----";
const END: &str = "---- END SSH2 PUBLIC KEY ----";

/// The most base64 text that is joined for one key.
const MAX_ENCODED_BYTES: usize = 6_000;
/// The longest text. It is twice the size of all keys that a user can have.
const MAX_TEXT_BYTES: usize = 1 << 20;
/// How many times over a text may be read in search of the ends of wrapped keys.
const MAX_PASSES: usize = 4;

/// Returns each key as an `authorized_keys` line, skipping comments and blank lines. A line that is no key is returned
/// as it is, and the caller validates it.
pub fn read(text: &str) -> Result<Vec<String>, KeyFileError> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(KeyFileError::TooLong);
    }

    let text = text.replace(['\u{a0}', '\u{202f}'], " ");
    let unquoted = text::lines(&text).map(|line| trimmed(line).trim_start_matches(['>', ' ']));
    let filled = Vec::from_iter(unquoted.filter(|line| !line.is_empty()));
    let mut lines = filled.iter().copied();
    if lines.clone().any(is_private) {
        return Err(KeyFileError::Private);
    }

    let mut bytes_left = MAX_PASSES * text.len();
    let mut keys = Vec::new();
    while let Some(line) = lines.next() {
        match line {
            BEGIN => keys.push(parse_rfc4716(&mut lines)?),
            _ if line.starts_with("PuTTY-User-Key-File") => keys.push(parse_putty(&mut lines)?),
            _ if line.starts_with("-----BEGIN") => return Err(KeyFileError::Pem),
            _ if line.starts_with('#') => {}
            _ if PublicKey::parse_line(line).is_ok() => keys.push(line.to_owned()),
            // A wrap can put the comment on a line of its own.
            _ if is_comment(line) && keys.last().is_some_and(|key| key.split(' ').count() == 2) => {
                keys.last_mut().into_iter().for_each(|key| *key = format!("{key} {line}"));
            }
            _ => keys.push(join_wrapped(line, &mut lines, &mut bytes_left).unwrap_or_else(|| line.to_owned())),
        }
    }
    if keys.is_empty() { Err(KeyFileError::Empty) } else { Ok(keys) }
}

/// Returns whether a line belongs to a private key, in any of the usual formats.
fn is_private(line: &str) -> bool {
    line.starts_with("Private-Lines:") || (line.starts_with("----") && line.contains("PRIVATE KEY"))
}

fn is_comment(line: &str) -> bool {
    !line.contains(' ') && !line.ends_with("@openssh.com") && (line.contains('@') || line.contains("-key-20"))
}

/// Joins the pieces of a key that begins in `first`, with or without its type. It takes no line unless it succeeds.
/// Each further line that it looks at is charged to `bytes_left`.
fn join_wrapped<'a>(
    first: &'a str,
    lines: &mut (impl Iterator<Item = &'a str> + Clone),
    bytes_left: &mut usize,
) -> Option<String> {
    let (kind, rest) = match first.starts_with("AAAA") {
        true => (None, first),
        false => first.split_once(' ').map_or((Some(first), ""), |(kind, rest)| (Some(kind), rest)),
    };
    let (mut rest, mut ahead, mut encoded) = (rest, lines.clone(), String::new());
    let mut blob = Vec::new();
    let mut decoded_letters = 0;
    loop {
        let (piece, after) = rest.split_once(' ').unwrap_or((rest, ""));
        encoded.push_str(piece);
        // Each key begins with the length of its type, which is below 256.
        if encoded.len() > MAX_ENCODED_BYTES || !"AAAA".starts_with(encoded.get(..encoded.len().min(4))?) {
            return None;
        }

        // Each group of four letters is decoded only once.
        let whole_letters = encoded.len() - encoded.len() % 4;
        STANDARD.decode_vec(encoded.get(decoded_letters..whole_letters)?, &mut blob).ok()?;
        decoded_letters = whole_letters;
        if decoded_letters == encoded.len()
            && let Ok(key) = PublicKey::from_blob(&blob)
        {
            kind.is_none_or(|kind| kind == key.kind().name()).then_some(())?;
            *lines = ahead;
            return Some(to_line(&key, after));
        }

        rest = after;
        if rest.is_empty() {
            rest = ahead.next()?;
            *bytes_left = bytes_left.checked_sub(rest.len())?;
        }
    }
}

/// Converts the headers and the public lines that follow the first line of a PuTTY file.
fn parse_putty<'a>(lines: &mut impl Iterator<Item = &'a str>) -> Result<String, KeyFileError> {
    let mut comment = "";
    loop {
        match lines.next().and_then(|line| line.split_once(':')).ok_or(KeyFileError::Unfinished)? {
            ("Comment", text) => comment = text,
            ("Public-Lines", count) => {
                let count = count.trim().parse().map_err(|_| InvalidKey::Damaged)?;
                return Ok(to_line(&decode(&String::from_iter(lines.take(count)))?, comment));
            }
            _ => {}
        }
    }
}

fn decode(encoded: &str) -> Result<PublicKey, InvalidKey> {
    PublicKey::from_blob(&STANDARD.decode(encoded).map_err(|_| InvalidKey::Base64)?)
}

fn to_line(key: &PublicKey, comment: &str) -> String {
    format!("{} {} {}", key.kind().name(), STANDARD.encode(key.blob()), comment.trim()).trim_end().to_owned()
}

/// Converts the RFC 4716 block after [`BEGIN`] to an `authorized_keys` line. The block holds headers and the key in
/// base64. A trailing backslash continues a header on the next line.
fn parse_rfc4716<'a>(lines: &mut impl Iterator<Item = &'a str>) -> Result<String, KeyFileError> {
    let (mut encoded, mut comment) = (String::new(), String::new());
    loop {
        let line = lines.next().ok_or(KeyFileError::Unfinished)?;
        if line == END {
            break;
        }
        let Some((tag, value)) = line.split_once(':') else {
            encoded.push_str(line);
            continue;
        };
        let mut value = value.trim().to_owned();
        while value.ends_with('\\') {
            value.pop();
            value.push_str(lines.next().ok_or(KeyFileError::Unfinished)?);
        }
        if tag.eq_ignore_ascii_case("comment") {
            comment = value.trim_matches('"').to_owned();
        }
    }
    Ok(to_line(&decode(&encoded)?, &comment))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const ENCODED: &str = "AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl";

    #[test]
    fn the_public_part_of_a_putty_file_is_taken_and_the_whole_file_is_not() {
        let (head, tail) = ENCODED.split_at(64);
        let public = format!(
            "PuTTY-User-Key-File-3: ssh-ed25519\r\nEncryption: none\r\nComment: ann\r\nPublic-Lines: 2\r\n{head}\r\n{tail}"
        );
        assert_eq!(read(&public), Ok(vec![format!("ssh-ed25519 {ENCODED} ann")]));
        assert_eq!(read(&format!("{public}\r\nPrivate-Lines: 1\r\nAAAA")), Err(KeyFileError::Private));
    }

    #[test]
    fn a_cut_key_does_not_swallow_the_next_one() {
        let (cut, whole) = (format!("ssh-ed25519 {}", &ENCODED[..40]), format!("ssh-ed25519 {ENCODED}"));
        assert_eq!(read(&format!("{cut}\n{whole}")), Ok(vec![cut, whole]));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(49), ..ProptestConfig::default() })]

        #[test]
        fn a_wrapped_key_is_joined(
            kind in "(ssh-ed25519( |\u{a0}|\n))?", cut in 4..68_usize, gap in "( |\n|\r\n|\n> )",
            before_comment in "[ \n]", junk in "[A +/=\nä>-]{0,40}",
        ) {
            let (head, tail) = ENCODED.split_at(cut);
            let text = format!("{kind}{head}{gap}{tail}{before_comment}ann@example.com\n");
            prop_assert_eq!(read(&text.repeat(2)), Ok(vec![format!("ssh-ed25519 {ENCODED} ann@example.com"); 2]));
            prop_assert!(read(&junk).unwrap_or_default().iter().all(|line| PublicKey::parse_line(line).is_err()));
        }
    }
}
