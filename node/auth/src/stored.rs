//! Classifies the value of a password field as a plaintext password or a hash.
//!
//! Only this module decides that, and it checks the whole format. A hash mistaken for a password would let anyone who
//! has read the hash log in.

use std::borrow::Cow;

use crate::foreign;

/// The algorithm of a password hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashKind {
    Argon2id,
    Argon2,
    Bcrypt,
    DesCrypt,
    Md5Crypt,
    ShaCrypt,
    Yescrypt,
    GostYescrypt,
    Scrypt,
    Pbkdf2,
    /// One round of MD5 or SHA, with or without salt, or phpass's iterated MD5.
    Digest,
}

impl HashKind {
    /// Returns the algorithm's common name.
    pub fn name(self) -> &'static str {
        match self {
            HashKind::Argon2id => "argon2id",
            HashKind::Argon2 => "argon2i or argon2d",
            HashKind::Bcrypt => "bcrypt",
            HashKind::DesCrypt => "DES crypt",
            HashKind::Md5Crypt => "md5-crypt",
            HashKind::ShaCrypt => "sha-crypt",
            HashKind::Yescrypt => "yescrypt",
            HashKind::GostYescrypt => "gost-yescrypt",
            HashKind::Scrypt => "scrypt",
            HashKind::Pbkdf2 => "PBKDF2",
            HashKind::Digest => "MD5 or SHA",
        }
    }

    /// Returns whether `verify_password` supports this kind. An unsupported hash would lock its user out.
    pub fn is_verified(self) -> bool {
        self != HashKind::GostYescrypt
    }
}

/// The classification of a password field's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordForm {
    /// A hash of a known kind.
    Known(HashKind),
    /// Shaped like a hash, but of no known kind.
    UnknownHash,
    /// Either a password or a hash. The value looks like a hex digest or an old `crypt` hash, but so do some generated
    /// passwords.
    Ambiguous,
    /// A placeholder that account files use to disable password logins.
    Lock,
    Clear,
}

/// The prefixes of the known kinds. Schemes in braces are case-insensitive.
const PREFIXES: [(&str, HashKind); 36] = [
    ("$argon2id$", HashKind::Argon2id),
    ("$argon2i$", HashKind::Argon2),
    ("$argon2d$", HashKind::Argon2),
    ("$2$", HashKind::Bcrypt),
    ("$2a$", HashKind::Bcrypt),
    ("$2b$", HashKind::Bcrypt),
    ("$2x$", HashKind::Bcrypt),
    ("$2y$", HashKind::Bcrypt),
    ("$wp$2y$", HashKind::Bcrypt),
    ("$1$", HashKind::Md5Crypt),
    ("$apr1$", HashKind::Md5Crypt),
    ("$5$", HashKind::ShaCrypt),
    ("$6$", HashKind::ShaCrypt),
    ("$y$", HashKind::Yescrypt),
    ("$gy$", HashKind::GostYescrypt),
    ("$7$", HashKind::Scrypt),
    ("$scrypt$", HashKind::Scrypt),
    ("$pbkdf2$", HashKind::Pbkdf2),
    ("$pbkdf2-", HashKind::Pbkdf2),
    ("$P$", HashKind::Digest),
    ("$H$", HashKind::Digest),
    ("$salted-", HashKind::Digest),
    // Django's.
    ("argon2$argon2id$", HashKind::Argon2id),
    ("argon2$", HashKind::Argon2),
    ("bcrypt$", HashKind::Bcrypt),
    ("bcrypt_sha256$", HashKind::Bcrypt),
    ("pbkdf2_sha1$", HashKind::Pbkdf2),
    ("pbkdf2_sha256$", HashKind::Pbkdf2),
    ("scrypt$", HashKind::Scrypt),
    ("md5$", HashKind::Digest),
    ("sha1$", HashKind::Digest),
    // LDAP's, and SFTPGo's in hexadecimal digits.
    ("{MD5", HashKind::Digest),
    ("{SMD5", HashKind::Digest),
    ("{SHA", HashKind::Digest),
    ("{SSHA", HashKind::Digest),
    ("{PBKDF2", HashKind::Pbkdf2),
];

/// The length of the shortest encoded digest of a known kind, which is md5-crypt's.
const MIN_DIGEST_LEN: usize = 22;
/// The minimum length of a hash of unknown kind, with salt and digest.
const MIN_HASH_LEN: usize = 28;
/// The minimum length at which text with a known hash prefix counts as a hash. The minimum is low because a short
/// database column may have truncated the hash.
const MIN_TRUNCATED_LEN: usize = 16;
/// The algorithm names that Werkzeug and custom schemes put before a colon.
const NAMES: [&str; 9] = ["argon2", "bcrypt", "md5", "pbkdf2", "scrypt", "sha1", "sha256", "sha384", "sha512"];

/// Strips surrounding whitespace and byte-order marks. `jq --rawfile` and Terraform's `file()` carry them over from a
/// file.
pub fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}')
}

pub fn read(text: &str) -> PasswordForm {
    let text = trimmed(text);
    match known(text) {
        Some(kind) => PasswordForm::Known(kind),
        None if is_lock(text) => PasswordForm::Lock,
        None if is_like_a_hash(text) || contains_hash(text) => PasswordForm::UnknownHash,
        None if is_ambiguous(text) => PasswordForm::Ambiguous,
        None => PasswordForm::Clear,
    }
}

/// Returns whether a hash of a known kind occurs in the text. Searches only up to the maximum password length.
pub fn contains_hash(text: &str) -> bool {
    let text = &text[..text.floor_char_boundary(crate::password::MAX_PASSWORD_BYTES)];
    let is_of_hash = |c: char| c.is_ascii() && (is_digest(c as u8) || ",${}".contains(c));
    let is_mysql = |rest: &str| rest.get(..40).is_some_and(is_hex);
    text.split('*').skip(1).any(is_mysql)
        || text.split(|c| !is_of_hash(c) && c != '@').filter_map(foreign::convert).any(|hash| native(&hash).is_some())
        || text.split(|c| !is_of_hash(c)).map(|run| run.trim_end_matches([',', '$', '}'])).any(|run| {
            run.contains(['$', '{'])
                && (0..run.len().saturating_sub(MIN_TRUNCATED_LEN)).any(|at| native(&run[at..]).is_some())
        })
}

/// Returns whether a text that [`read`] does not take for a hash could still be one. Every digest needs a long run of
/// encoded bytes, but so do generated passwords.
pub fn may_be_hash(text: &str) -> bool {
    let is_of_words = |byte: &u8| byte.is_ascii_lowercase() || b"-_.".contains(byte);
    let is_encoded = |run: &[u8]| run.len() >= MIN_DIGEST_LEN && !run.iter().all(is_of_words);
    let has_digest = text.as_bytes().split(|byte| !is_digest(*byte)).any(is_encoded);
    has_digest || foreign::split_scheme(text).is_some() || text.contains(char::is_control)
}

/// Returns a known hash in its stored form, without another product's wrapper and with its scheme in uppercase.
pub fn canonical(hash: &str) -> Cow<'_, str> {
    let hash = trimmed(hash);
    if let Some(converted) = foreign::convert(hash) {
        return converted.into();
    }
    let within = |head| strip_scheme(head, hash).filter(|rest| rest.starts_with('$'));
    let hash = ["{CRYPT}", "argon2", "bcrypt$"].into_iter().find_map(within).unwrap_or(hash);
    match hash.split_once('}').filter(|_| hash.starts_with('{')) {
        Some((scheme, rest)) => format!("{}}}{rest}", scheme.to_ascii_uppercase()).into(),
        None => hash.into(),
    }
}

/// Returns the kind that the text's prefix indicates, even if the rest is malformed.
pub fn kind_by_prefix(text: &str) -> Option<HashKind> {
    PREFIXES.iter().find(|(head, _)| strip_scheme(head, text).is_some()).map(|(_, kind)| *kind)
}

/// Returns whether SFTPGo can verify this hash. SFTPGo treats most other hashes as plaintext passwords.
pub fn is_known_to_sftpgo(hash: &str) -> bool {
    if foreign::is_newer_form(hash) {
        return false;
    }
    let crypts = ["$argon2id$", "$2a$", "$1$", "$apr1$", "$5$", "$6$", "$y$", "$pbkdf2-"];
    let in_small_hex = |digest: &str| is_hex(digest) && !digest.bytes().any(|digit| digit.is_ascii_uppercase());
    crypts.iter().any(|head| hash.starts_with(head)) && !crate::kind::pbkdf2::is_passlib_format(hash)
        || ["{MD5}", "{SHA256}", "{SHA512}"].iter().any(|head| hash.strip_prefix(head).is_some_and(in_small_hex))
}

/// Returns whether this is a DES hash in its stored form.
pub fn is_des(hash: &str) -> bool {
    known(hash) == Some(HashKind::DesCrypt)
}

fn known(text: &str) -> Option<HashKind> {
    native(foreign::convert(text).as_deref().unwrap_or(text))
}

/// Returns the kind of a hash that needs no conversion.
fn native(text: &str) -> Option<HashKind> {
    if text.strip_prefix('*').is_some_and(|rest| rest.len() == 40 && is_hex(rest)) {
        return Some(HashKind::Digest);
    }
    if let Some(mut rest) = strip_scheme("{CRYPT}", text) {
        // One call for each repeated scheme would overflow the stack.
        while let Some(inner) = strip_scheme("{CRYPT}", rest) {
            rest = inner;
        }
        let is_des = rest.len() == 13 && rest.bytes().all(is_crypt);
        return native(rest).or(is_des.then_some(HashKind::DesCrypt));
    }
    let kind = kind_by_prefix(text)?;
    let digest = text.rsplit(['$', '}']).next().unwrap_or_default();
    // No real password has argon2id's prefix, so a malformed hash is reported as damaged.
    let whole = kind == HashKind::Argon2id || (digest.len() >= MIN_DIGEST_LEN && digest.bytes().all(is_digest));
    whole.then_some(kind)
}

fn strip_scheme<'a>(head: &str, text: &'a str) -> Option<&'a str> {
    let (start, rest) = text.split_at_checked(head.len())?;
    let is_same = if head.starts_with('{') { start.eq_ignore_ascii_case(head) } else { start == head };
    is_same.then_some(rest)
}

/// Returns whether the byte is in the alphabet of base64 or `crypt`.
fn is_digest(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"./+=-_".contains(&byte)
}

fn is_crypt(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"./".contains(&byte)
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_like_a_hash(text: &str) -> bool {
    let is_word =
        |word: &str| !word.is_empty() && word.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    let between = |open: char, close: &[char]| text.strip_prefix(open)?.split_once(close).map(|(word, _)| word);
    let before = text.split_once('$').filter(|(_, rest)| rest.contains('$')).map(|(word, _)| word);
    let named = [between('$', &['$', ',']), between('{', &['}']), before].into_iter().flatten().any(is_word);
    let of_postgres =
        text.starts_with("SCRAM-SHA-") || text.strip_prefix("md5").is_some_and(|rest| rest.len() == 32 && is_hex(rest));
    let only_such = text.bytes().all(|byte| is_digest(byte) || b",$:{}*@".contains(&byte));
    let min = if kind_by_prefix(text).is_some() { MIN_TRUNCATED_LEN } else { MIN_HASH_LEN };
    text.len() >= min && only_such && (named || of_postgres || has_fields_of_a_hash(text))
}

/// Recognizes formats such as `pbkdf2:sha256:1000$SALT$DIGEST` and `DIGEST:SALT`.
fn has_fields_of_a_hash(text: &str) -> bool {
    let is_digest = |field: &str| matches!(field.len(), 32 | 40 | 64 | 128) && is_hex(field);
    let is_named =
        text.split_once(':').is_some_and(|(head, _)| NAMES.iter().any(|name| head.eq_ignore_ascii_case(name)));
    is_named || text.contains([':', '$']) && text.split([':', '$']).any(is_digest)
}

fn is_ambiguous(text: &str) -> bool {
    match text.len() {
        16 | 32 | 40 | 56 | 64 | 96 | 128 => is_hex(text),
        13 => text.bytes().all(is_crypt),
        // BSD's extended DES.
        20 => text.strip_prefix('_').is_some_and(|rest| rest.bytes().all(is_crypt)),
        // ASP.NET Identity's.
        84 => text.starts_with("AQAAAA") && text.bytes().all(is_digest),
        _ => false,
    }
}

fn is_lock(text: &str) -> bool {
    let before_a_hash = |rest: &str| {
        let of_django = rest.len() == 40 && rest.bytes().all(|byte| byte.is_ascii_alphanumeric());
        of_django || known(rest).is_some() || is_like_a_hash(rest)
    };
    let rest = text.trim_start_matches('!');
    matches!(text, "!" | "!!" | "*" | "x" | "!*" | "*LK*" | "*NP*" | "*LOCKED*")
        || (rest.len() < text.len() && before_a_hash(rest))
        || (text.starts_with(['*', '!']) && contains_hash(&text[1..]))
}
