//! Parses password cells.
//!
//! The format is never guessed, because a hash mistaken for a password would let anyone who has read the table log in.
//! No error message quotes the cell.

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_auth::password::{MAX_PASSWORD_BYTES, check_hash};
use flotilla_auth::stored::{self, HashKind, PasswordForm};
use flotilla_auth::{HashError, foreign};

use super::salt::{Salt, from_hex};
use crate::mapping::PasswordFormat;
use crate::row::Password;

/// The format, scheme name and length in bytes of each bare digest.
const DIGESTS: [(PasswordFormat, &str, usize); 4] = [
    (PasswordFormat::Md5, "MD5", 16),
    (PasswordFormat::Sha1, "SHA1", 20),
    (PasswordFormat::Sha256, "SHA256", 32),
    (PasswordFormat::Sha512, "SHA512", 64),
];

/// The schemes with which Spring and Dovecot label a clear-text password.
const CLEAR_SCHEMES: [&str; 4] = ["noop", "PLAIN", "CLEAR", "CLEARTEXT"];

/// The length of an MD5 digest in base64.
const MIN_DIGEST_CHARACTERS: usize = 22;

const ALL_CLEAR: &str = "--password-format all-clear if the source holds no hashes at all";
const DES_HINT: &str = "--password-format des imports it, but only eight characters of the password count";

/// Parses a cell of the password column. Returns `None` if the cell is empty or marks the password as locked. Such a
/// user could not log in with a password on the old server.
pub(crate) fn read(cell: &[u8], formats: &[PasswordFormat], salt: &Salt) -> Result<Option<Password>> {
    let Ok(text) = std::str::from_utf8(cell) else {
        return bare_digest(cell, formats, salt).context("it is not UTF-8")?.map(Some);
    };
    let bare = stored::trimmed(text);
    flotilla_auth::text::check_length(bare).map_err(anyhow::Error::msg)?;

    let takes_des = formats.contains(&PasswordFormat::Des);
    let password = match stored::read(text) {
        _ if bare.is_empty() => return Ok(None),
        PasswordForm::Lock => return Ok(None),
        PasswordForm::Known(HashKind::DesCrypt) if !takes_des => bail!("it is a DES hash: {DES_HINT}"),
        PasswordForm::Known(_) => hash(bare)?,
        _ if takes_des && is_bare_des(bare) => hash(&format!("{{CRYPT}}{bare}"))?,
        _ if takes_des && is_bare_des(bare.trim_start_matches(['!', '*'])) => return Ok(None),
        _ if stored::contains_hash(bare) => bail!("it has other text around a hash"),
        _ if formats.contains(&PasswordFormat::AllClear) => clear(text)?,
        _ if let Some(password) = labelled_clear(text)? => {
            return (!password.is_empty()).then(|| clear(&password)).transpose();
        }
        _ if stored::kind_by_prefix(bare).is_some() => hash(bare)?,
        PasswordForm::UnknownHash => bail!("a hash of a kind that is not known{}", scheme_hint(bare)),
        _ if let Some(digest) = decoded(bare).and_then(|bytes| bare_digest(&bytes, formats, salt)) => digest?,
        PasswordForm::Ambiguous if is_bare_des(bare) => bail!("it has the form of a DES hash: {DES_HINT}; {ALL_CLEAR}"),
        PasswordForm::Ambiguous => bail!("it has the form of {}, which is not verified; {ALL_CLEAR}", old_kind(bare)),
        PasswordForm::Clear if formats.contains(&PasswordFormat::Clear) => clear(text)?,
        PasswordForm::Clear if stored::may_be_hash(bare) => bail!("it may be a hash of an unknown kind; {ALL_CLEAR}"),
        PasswordForm::Clear => bail!("no hash; if it is the password itself, say --password-format clear"),
    };
    Ok(Some(password))
}

/// Returns whether `text` is a password hash with extra text around it, such as a leading `!`. Administrators disable a
/// password that way.
pub(crate) fn is_locked(text: &str) -> bool {
    !matches!(stored::read(text), PasswordForm::Known(_)) && stored::contains_hash(text)
}

fn is_bare_des(text: &str) -> bool {
    text.len() == 13 && stored::read(text) == PasswordForm::Ambiguous
}

fn hash(text: &str) -> Result<Password> {
    check_hash(text)?;
    Ok(Password::Hash(stored::canonical(text).into_owned()))
}

fn clear(text: &str) -> Result<Password> {
    ensure!(text.len() <= MAX_PASSWORD_BYTES, HashError::TooLong);
    Ok(Password::Clear(text.to_owned()))
}

/// Returns the password after a label such as `{PLAIN}`. Dovecot's label may name an encoding, as in `{PLAIN.B64}`.
fn labelled_clear(text: &str) -> Result<Option<String>> {
    let Some((label, rest)) = foreign::split_scheme(text) else { return Ok(None) };
    let (scheme, encoding) = label.split_once('.').unwrap_or((label, ""));
    if !super::is_among(scheme, &CLEAR_SCHEMES) {
        return Ok(None);
    }

    let bytes = match encoding.to_ascii_uppercase().as_str() {
        "" => return Ok(Some(rest.to_owned())),
        "B64" | "BASE64" => STANDARD.decode(rest.trim_end()).ok(),
        "HEX" => hex::decode(rest.trim_end()).ok(),
        _ => None,
    };
    let password = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    password.context("it is labelled as a clear password, and cannot be decoded").map(Some)
}

fn decoded(text: &str) -> Option<Vec<u8>> {
    from_hex(text.as_bytes()).or_else(|| STANDARD.decode(text).ok())
}

/// Reads a digest that does not name its function. Returns `None` if no known digest has this length.
fn bare_digest(bytes: &[u8], formats: &[PasswordFormat], salt: &Salt) -> Option<Result<Password>> {
    let (format, scheme, _) = DIGESTS.iter().find(|(.., length)| *length == bytes.len())?;
    Some(match formats.contains(format) {
        true => hash(&salt.join(scheme, bytes)),
        false => Err(anyhow::anyhow!(
            "it may be a digest or a password: say --password-format {}, or {ALL_CLEAR}; a salt in another column \
             needs --salt-order too",
            scheme.to_lowercase()
        )),
    })
}

/// Returns the scheme prefix of a hash, formatted for an error message.
fn scheme_hint(hash: &str) -> String {
    let end = hash[1..].find(['$', '}', ':', ',']).filter(|end| *end < 16);

    // A text without room for a digest may be a password such as `$uper$ecret`.
    let end = end.filter(|end| hash.len() >= end + 2 + MIN_DIGEST_CHARACTERS);
    end.map_or_else(String::new, |end| format!(": {}", &hash[..end + 2]))
}

fn old_kind(text: &str) -> &'static str {
    match text.len() {
        20 => "extended DES crypt",
        16 => "MySQL's OLD_PASSWORD",
        84 => "a damaged hash of ASP.NET Identity",
        _ => "a bare SHA-224 or SHA-384",
    }
}
