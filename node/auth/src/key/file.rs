//! Reads public key files in the format of `authorized_keys`, or of RFC 4716 as PuTTYgen and `ssh-keygen -e` write it.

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
    #[error("this is a private key; the public one is in the file with .pub")]
    Private,
    #[error("this is a PEM file; `ssh-keygen -i -m PKCS8 -f FILE` (RSA: also `-m PEM`) converts it")]
    Pem,
    #[error("it ends within a key")]
    Unfinished,
    #[error(transparent)]
    Invalid(#[from] InvalidKey),
}

const BEGIN: &str = "---- BEGIN SSH2 PUBLIC KEY ----";
const END: &str = "---- END SSH2 PUBLIC KEY ----";

/// Returns each key as an `authorized_keys` line, skipping comments and blank lines. Only RFC 4716 keys are validated,
/// because they must be parsed for the conversion.
pub fn read(text: &str) -> Result<Vec<String>, KeyFileError> {
    let mut lines = text::lines(text).map(trimmed).filter(|line| !line.is_empty());
    let mut keys = Vec::new();
    while let Some(line) = lines.next() {
        match line {
            BEGIN => keys.push(parse_rfc4716(&mut lines)?),
            _ if is_private(line) => return Err(KeyFileError::Private),
            _ if line.starts_with("-----BEGIN") => return Err(KeyFileError::Pem),
            _ if line.starts_with('#') => {}
            _ => keys.push(line.to_owned()),
        }
    }
    if keys.is_empty() { Err(KeyFileError::Empty) } else { Ok(keys) }
}

/// Returns whether a line begins a private key, in any of the usual formats.
fn is_private(line: &str) -> bool {
    line.starts_with("PuTTY-User-Key-File") || (line.starts_with("----") && line.contains("PRIVATE KEY"))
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
        while let Some(begun) = value.strip_suffix('\\') {
            value = format!("{begun}{}", lines.next().ok_or(KeyFileError::Unfinished)?);
        }
        if tag.eq_ignore_ascii_case("comment") {
            comment = value.trim_matches('"').to_owned();
        }
    }
    let blob = STANDARD.decode(encoded).map_err(|_| InvalidKey::Base64)?;
    let key = PublicKey::from_blob(&blob)?;
    Ok(format!("{} {} {comment}", key.kind().name(), STANDARD.encode(key.blob())).trim_end().to_owned())
}
