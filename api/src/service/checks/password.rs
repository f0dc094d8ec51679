//! What becomes of a text that is given as a password: it is hashed, kept because it is a hash, or refused.

use flotilla_auth::password::check_hash;
use flotilla_auth::stored::{self, Text};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::ApiError;
use crate::service::asked;

/// What a caller says that its text is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PasswordKind {
    // Said in the fields' descriptions: a variant with one of its own is a schema of its own.
    #[default]
    Auto,
    Clear,
    Hash,
}

/// What is to be done with the text.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Password {
    ToHash(String),
    Hashed(String),
}

/// A shorter password gets a warning.
const ADVISED_LENGTH: usize = 8;

const ANYHOW: &str = "if it is the password itself, say so with password_kind \"clear\"";

pub(crate) fn password(text: String, kind: PasswordKind) -> Result<Password, ApiError> {
    let refused = |why: std::fmt::Arguments<'_>| Err(ApiError::field("password", why));
    match (kind, stored::read(&text)) {
        (PasswordKind::Clear, _) => Ok(Password::ToHash(text)),
        (_, Text::Known(_)) => match check_hash(&text) {
            Ok(_) => Ok(Password::Hashed(stored::canonical(&text).into_owned())),
            Err(error) => refused(format_args!("{error}; {ANYHOW}")),
        },
        (_, Text::LikeAHash) => refused(format_args!("built like a hash, but of no kind that is known; {ANYHOW}")),
        (PasswordKind::Hash, _) => refused(format_args!("no hash of a known kind, though password_kind is \"hash\"")),
        (PasswordKind::Auto, Text::Lock) => refused(format_args!(
            "what account files hold where no password fits: leave the field out, or disable the record; {ANYHOW}"
        )),
        (PasswordKind::Auto, Text::Either | Text::Clear) => Ok(Password::ToHash(text)),
    }
}

pub(crate) fn password_length(password: &str, minimum: usize) -> Result<(), ApiError> {
    let length = password.chars().count();
    if length < minimum {
        return Err(ApiError::field(
            "password",
            format_args!("it has {length} characters, and admin.min_password_length is {minimum}"),
        ));
    }
    if length < ADVISED_LENGTH {
        asked::warn(format!("password: fewer than {ADVISED_LENGTH} characters are easy to guess"));
    }
    Ok(())
}

/// Judges what a row of a dump holds as a password: such texts come out of tables, many at a time, and nobody looks at each. Whether it is
/// a lock: then there is none. What may be a hash or a password is not guessed at.
pub(crate) fn is_lock(text: Option<&str>, kind: PasswordKind) -> Result<bool, ApiError> {
    match text.filter(|_| kind == PasswordKind::Auto).map(stored::read) {
        Some(Text::Either) => {
            let why = format_args!("it may be a password or the digest of one; {ANYHOW}");
            Err(ApiError::field("password", why))
        }
        told => Ok(told == Some(Text::Lock)),
    }
}
