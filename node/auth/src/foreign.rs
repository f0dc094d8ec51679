//! Converts the hashes of Spring Security, Dovecot, ASP.NET Identity and Galaxy, and digests with a separate salt, to
//! stored forms.
//!
//! A conversion chooses a form that SFTPGo verifies too, if there is one. It checks no cost, because `check_hash` bounds
//! the result like any other hash.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};

use crate::password::MAX_PASSWORD_BYTES;

/// The schemes that only label a hash, each with the start of that hash.
const LABELS: [(&str, &str); 12] = [
    ("BCRYPT", "$2"),
    ("BLF-CRYPT", "$2"),
    ("MD5", "$1$"),
    ("MD5-CRYPT", "$1$"),
    ("SHA256-CRYPT", "$5$"),
    ("SHA512-CRYPT", "$6$"),
    ("ARGON2", "$argon2"),
    ("ARGON2@SPRINGSECURITY_V5_8", "$argon2"),
    ("ARGON2I", "$argon2i$"),
    ("ARGON2ID", "$argon2id$"),
    ("LDAP", "{SHA}"),
    ("LDAP", "{SSHA}"),
];
/// The stored forms that SFTPGo does not verify.
const NEWER_FORMS: [&str; 4] = ["$wp$", "$salted-", "$pbkdf2-b64salt-sha1$", "$pbkdf2-b64salt-sha512$"];

#[derive(Clone, Copy)]
enum Hmac {
    Sha1,
    Sha256,
    Sha512,
}

/// Returns the stored form of another product's hash. Returns `None` for any other text, also for a stored form.
pub(crate) fn convert(text: &str) -> Option<String> {
    if text.len() > MAX_PASSWORD_BYTES {
        return None;
    }
    let Some((scheme, rest)) = split_scheme(text) else { return galaxy(text).or_else(|| aspnet_identity(text)) };

    let scheme = scheme.to_ascii_uppercase();
    if LABELS.iter().any(|(label, start)| *label == scheme && rest.starts_with(start)) {
        return Some(rest.to_owned());
    }
    spring(&scheme, rest).or_else(|| dovecot(&scheme, rest))
}

/// Splits `{SCHEME}REST`.
pub fn split_scheme(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix('{')?.split_once('}')
}

pub fn is_newer_form(hash: &str) -> bool {
    NEWER_FORMS.iter().any(|start| hash.starts_with(start))
}

/// Returns the stored form of `function(password + salt)`. The function has a name such as `SHA256`.
pub fn with_salt_last(function: &str, digest: &[u8], salt: &[u8]) -> String {
    let salted = if salt.is_empty() { "" } else { "S" };
    format!("{{{salted}{function}}}{}{}", hex::encode(digest), hex::encode(salt))
}

/// Returns the stored form of `function(salt + password)`.
pub fn with_salt_first(function: &str, digest: &[u8], salt: &[u8]) -> String {
    let is_text = salt.iter().all(|byte| byte.is_ascii_graphic() && *byte != b'$');
    if is_text && matches!(function, "MD5" | "SHA1") {
        // This is Django's form.
        return format!("{}${}${}", function.to_lowercase(), String::from_utf8_lossy(salt), hex::encode(digest));
    }
    iterated(function, 1, salt, digest)
}

fn iterated(function: &str, rounds: u32, salt: &[u8], digest: &[u8]) -> String {
    format!("$salted-{function}${rounds}${}${}", hex::encode(salt), hex::encode(digest))
}

/// Spring stores no rounds, so these are the defaults of its `PasswordEncoderFactories`.
fn spring(scheme: &str, rest: &str) -> Option<String> {
    let split = |salt_bytes: usize| {
        let mut salt = hex::decode(rest).ok().filter(|bytes| bytes.len() == salt_bytes + 32)?;
        let digest = salt.split_off(salt_bytes);
        Some((salt, digest))
    };
    match scheme {
        "PBKDF2" => split(8).map(|(salt, key)| pbkdf2(Hmac::Sha1, 185_000, &salt, &key)),
        "PBKDF2@SPRINGSECURITY_V5_8" => split(16).map(|(salt, key)| pbkdf2(Hmac::Sha256, 310_000, &salt, &key)),
        "SHA256" => split(8).map(|(salt, digest)| iterated("SHA256", 1024, &salt, &digest)),
        "SCRYPT" | "SCRYPT@SPRINGSECURITY_V5_8" => spring_scrypt(rest),
        "MD5" if rest.starts_with('{') => spring_digest("MD5", 16, rest),
        "SHA-1" => spring_digest("SHA1", 20, rest),
        "SHA-256" => spring_digest("SHA256", 32, rest),
        _ => None,
    }
}

/// Converts `$PARAMETERS$SALT$KEY`.
fn spring_scrypt(text: &str) -> Option<String> {
    let (parameters, salt_and_key) = text.strip_prefix('$')?.split_once('$')?;
    let [0, log_n, r, p] = u32::from_str_radix(parameters, 16).ok()?.to_be_bytes() else { return None };
    Some(format!("$scrypt$ln={log_n},r={r},p={p}${salt_and_key}"))
}

/// Converts `{SALT}DIGEST`. The salt is optional, and its braces are hashed with it.
fn spring_digest(function: &str, digest_bytes: usize, text: &str) -> Option<String> {
    let (salt, digest) = text.split_at(text.find('}').map_or(0, |at| at + 1));
    let digest = hex::decode(digest).ok().filter(|digest| digest.len() == digest_bytes)?;
    Some(with_salt_last(function, &digest, salt.as_bytes()))
}

fn dovecot(scheme: &str, rest: &str) -> Option<String> {
    let (name, encoding) = scheme.split_once('.').unwrap_or((scheme, ""));
    let is_digest = ["SMD5", "SHA", "SSHA"].iter().any(|start| name.starts_with(start));
    match name {
        "PLAIN-MD5" | "LDAP-MD5" => Some(format!("{{MD5}}{rest}")),
        "PBKDF2" => {
            let (salt, rest) = rest.strip_prefix("$1$")?.split_once('$')?;
            let (rounds, key) = rest.split_once('$')?;
            Some(pbkdf2(Hmac::Sha1, rounds.parse().ok()?, salt.as_bytes(), &hex::decode(key).ok()?))
        }
        _ if is_digest && matches!(encoding, "HEX" | "B64" | "BASE64") => Some(format!("{{{name}}}{rest}")),
        _ => None,
    }
}

/// Converts `PBKDF2$FUNCTION$ROUNDS$SALT$KEY`. Galaxy hashes the salt's text as it is, although that is base64.
fn galaxy(text: &str) -> Option<String> {
    const KEY_BYTES: usize = 24;
    let fields = Vec::from_iter(text.strip_prefix("PBKDF2$")?.split('$'));
    let [function, rounds, salt, key] = fields[..] else { return None };

    let hmac = match function {
        "sha1" => Hmac::Sha1,
        "sha256" => Hmac::Sha256,
        "sha512" => Hmac::Sha512,
        _ => return None,
    };
    let key = STANDARD.decode(key).ok().filter(|key| key.len() == KEY_BYTES)?;
    Some(pbkdf2(hmac, rounds.parse().ok()?, salt.as_bytes(), &key))
}

/// Version 2 has the byte 0, a salt and a key. Version 3 has the byte 1, and then the HMAC, the rounds and the salt's
/// length before them, as big-endian words.
fn aspnet_identity(text: &str) -> Option<String> {
    let bytes = STANDARD.decode(text).ok()?;
    let (version, rest) = bytes.split_first()?;
    if *version == 0 && rest.len() == 48 {
        return Some(pbkdf2(Hmac::Sha1, 1000, &rest[..16], &rest[16..]));
    }

    let word = |at: usize| rest.get(4 * at..)?.first_chunk::<4>().copied().map(u32::from_be_bytes);
    let hmac = match (*version, word(0)?) {
        (1, 0) => Hmac::Sha1,
        (1, 1) => Hmac::Sha256,
        (1, 2) => Hmac::Sha512,
        _ => return None,
    };
    let (salt, key) = rest.get(12..)?.split_at_checked(word(2)? as usize)?;
    Some(pbkdf2(hmac, word(1)?, salt, key))
}

fn pbkdf2(hmac: Hmac, rounds: u32, salt: &[u8], key: &[u8]) -> String {
    // passlib's forms hold one block. PBKDF2 computes each block on its own, so the first one proves the password.
    let (name, key, encoding) = match hmac {
        Hmac::Sha1 if key.len() >= 20 => ("pbkdf2", &key[..20], STANDARD_NO_PAD),
        Hmac::Sha512 if key.len() >= 64 => ("pbkdf2-sha512", &key[..64], STANDARD_NO_PAD),
        Hmac::Sha1 => ("pbkdf2-b64salt-sha1", key, STANDARD),
        Hmac::Sha256 => ("pbkdf2-b64salt-sha256", key, STANDARD),
        Hmac::Sha512 => ("pbkdf2-b64salt-sha512", key, STANDARD),
    };
    format!("${name}${rounds}${}${}", encoding.encode(salt), encoding.encode(key))
}
