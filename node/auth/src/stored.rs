//! What a text is that somebody gives as a password: a password, or the hash of one. It is decided here alone and by the whole
//! form, for a hash that is taken for a password lets in whoever has read it.

use std::borrow::Cow;

/// Kinds of hashes, by the computation that verifies them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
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
    /// One round of MD5 or SHA, with or without salt, and phpass's many of MD5.
    Digest,
}

impl Kind {
    /// As people call it.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Argon2id => "argon2id",
            Kind::Argon2 => "argon2i or argon2d",
            Kind::Bcrypt => "bcrypt",
            Kind::DesCrypt => "DES crypt",
            Kind::Md5Crypt => "md5-crypt",
            Kind::ShaCrypt => "sha-crypt",
            Kind::Yescrypt => "yescrypt",
            Kind::GostYescrypt => "gost-yescrypt",
            Kind::Scrypt => "scrypt",
            Kind::Pbkdf2 => "PBKDF2",
            Kind::Digest => "MD5 or SHA",
        }
    }

    /// Whether `verify_password` can tell the right password. What it cannot would lock a user out.
    pub fn is_verified(self) -> bool {
        !matches!(self, Kind::DesCrypt | Kind::GostYescrypt)
    }
}

/// What a text is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Text {
    /// A hash of a known kind.
    Known(Kind),
    /// Built like a hash, of no kind that is known.
    LikeAHash,
    /// As many hexadecimal digits as a digest has, or the form of an old `crypt`: programs make passwords of these forms too.
    Either,
    /// What account files hold instead of a hash so that no password fits.
    Lock,
    Clear,
}

/// How kinds begin. Schemes in braces are written in any case.
const HEADS: [(&str, Kind); 34] = [
    ("$argon2id$", Kind::Argon2id),
    ("$argon2i$", Kind::Argon2),
    ("$argon2d$", Kind::Argon2),
    ("$2$", Kind::Bcrypt),
    ("$2a$", Kind::Bcrypt),
    ("$2b$", Kind::Bcrypt),
    ("$2x$", Kind::Bcrypt),
    ("$2y$", Kind::Bcrypt),
    ("$1$", Kind::Md5Crypt),
    ("$apr1$", Kind::Md5Crypt),
    ("$5$", Kind::ShaCrypt),
    ("$6$", Kind::ShaCrypt),
    ("$y$", Kind::Yescrypt),
    ("$gy$", Kind::GostYescrypt),
    ("$7$", Kind::Scrypt),
    ("$scrypt$", Kind::Scrypt),
    ("$pbkdf2$", Kind::Pbkdf2),
    ("$pbkdf2-", Kind::Pbkdf2),
    ("$P$", Kind::Digest),
    ("$H$", Kind::Digest),
    // Django's.
    ("argon2$argon2id$", Kind::Argon2id),
    ("argon2$", Kind::Argon2),
    ("bcrypt$", Kind::Bcrypt),
    ("bcrypt_sha256$", Kind::Bcrypt),
    ("pbkdf2_sha1$", Kind::Pbkdf2),
    ("pbkdf2_sha256$", Kind::Pbkdf2),
    ("scrypt$", Kind::Scrypt),
    ("md5$", Kind::Digest),
    ("sha1$", Kind::Digest),
    // LDAP's, and SFTPGo's in hexadecimal digits.
    ("{MD5", Kind::Digest),
    ("{SMD5", Kind::Digest),
    ("{SHA", Kind::Digest),
    ("{SSHA", Kind::Digest),
    ("{PBKDF2", Kind::Pbkdf2),
];

/// The shortest digest of the kinds above: md5-crypt's.
const LEAST_DIGEST: usize = 22;
/// The least of a hash of a kind that is not known: salt and digest.
const LEAST_HASH: usize = 28;
/// The same of a known kind that a short column has cut off.
const LEAST_STUMP: usize = 16;
/// What Werkzeug and home-made schemes put before a colon.
const NAMES: [&str; 9] = ["argon2", "bcrypt", "md5", "pbkdf2", "scrypt", "sha1", "sha256", "sha384", "sha512"];

/// White space and byte-order marks around a text are a file's, not its own: `jq --rawfile` and Terraform's `file()` bring them.
pub fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}')
}

pub fn read(text: &str) -> Text {
    let text = trimmed(text);
    match known(text) {
        Some(kind) => Text::Known(kind),
        None if is_lock(text) => Text::Lock,
        None if is_like_a_hash(text) || contains_hash(text) => Text::LikeAHash,
        None if is_either(text) => Text::Either,
        None => Text::Clear,
    }
}

/// Returns whether a hash of a known kind stands anywhere in a text that is short enough for a password.
pub fn contains_hash(text: &str) -> bool {
    let text = &text[..text.floor_char_boundary(crate::password::MAX_PASSWORD_BYTES)];
    let is_of_hash = |c: char| c.is_ascii() && (is_digest(c as u8) || ",${}".contains(c));
    let is_mysql = |rest: &str| rest.get(..40).is_some_and(is_hex);
    text.split('*').skip(1).any(is_mysql)
        || text.split(|c| !is_of_hash(c)).map(|run| run.trim_end_matches([',', '$', '}'])).any(|run| {
            run.contains(['$', '{']) && (0..run.len().saturating_sub(LEAST_STUMP)).any(|at| known(&run[at..]).is_some())
        })
}

/// A known hash in the form in which it is stored: without what LDAP and Django put before it, with its scheme in capitals.
pub fn canonical(hash: &str) -> Cow<'_, str> {
    let hash = trimmed(hash);
    let within = |head| after(head, hash).filter(|rest| rest.starts_with('$'));
    let hash = ["{CRYPT}", "argon2", "bcrypt$"].into_iter().find_map(within).unwrap_or(hash);
    match hash.split_once('}').filter(|_| hash.starts_with('{')) {
        Some((scheme, rest)) => format!("{}}}{rest}", scheme.to_ascii_uppercase()).into(),
        None => hash.into(),
    }
}

/// The kind that a text begins as, whole or not.
pub fn begins_as(text: &str) -> Option<Kind> {
    HEADS.iter().find(|(head, _)| after(head, text).is_some()).map(|(_, kind)| *kind)
}

/// Whether SFTPGo verifies a stored hash. It takes the text of most others for the password itself.
pub fn is_known_to_sftpgo(hash: &str) -> bool {
    let crypts = ["$argon2id$", "$2a$", "$1$", "$apr1$", "$5$", "$6$", "$y$", "$pbkdf2-"];
    let in_small_hex = |digest: &str| is_hex(digest) && !digest.bytes().any(|digit| digit.is_ascii_uppercase());
    crypts.iter().any(|head| hash.starts_with(head)) && !crate::kind::pbkdf2::is_of_passlib(hash)
        || ["{MD5}", "{SHA256}", "{SHA512}"].iter().any(|head| hash.strip_prefix(head).is_some_and(in_small_hex))
}

fn known(text: &str) -> Option<Kind> {
    if text.strip_prefix('*').is_some_and(|rest| rest.len() == 40 && is_hex(rest)) {
        return Some(Kind::Digest);
    }
    if let Some(rest) = after("{CRYPT}", text) {
        let is_des = rest.len() == 13 && rest.bytes().all(is_crypt);
        return known(rest).or(is_des.then_some(Kind::DesCrypt));
    }
    let kind = begins_as(text)?;
    let digest = text.rsplit(['$', '}']).next().unwrap_or_default();
    // Nobody's password begins like argon2id's: a damaged one is said to be damaged.
    let whole = kind == Kind::Argon2id || (digest.len() >= LEAST_DIGEST && digest.bytes().all(is_digest));
    whole.then_some(kind)
}

fn after<'a>(head: &str, text: &'a str) -> Option<&'a str> {
    let (start, rest) = text.split_at_checked(head.len())?;
    let is_same = if head.starts_with('{') { start.eq_ignore_ascii_case(head) } else { start == head };
    is_same.then_some(rest)
}

/// The alphabets of base64 and of `crypt`.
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
    let least = if begins_as(text).is_some() { LEAST_STUMP } else { LEAST_HASH };
    text.len() >= least && only_such && (named || of_postgres || has_fields_of_a_hash(text))
}

/// `pbkdf2:sha256:1000$SALT$DIGEST`, `DIGEST:SALT` and the like.
fn has_fields_of_a_hash(text: &str) -> bool {
    let is_digest = |field: &str| matches!(field.len(), 32 | 40 | 64 | 128) && is_hex(field);
    let is_named =
        text.split_once(':').is_some_and(|(head, _)| NAMES.iter().any(|name| head.eq_ignore_ascii_case(name)));
    is_named || text.contains([':', '$']) && text.split([':', '$']).any(is_digest)
}

fn is_either(text: &str) -> bool {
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
