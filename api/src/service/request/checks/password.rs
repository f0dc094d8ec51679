//! Decides whether a submitted password is hashed, stored as an existing hash, or refused.

use flotilla_auth::password::check_hash;
use flotilla_auth::stored::{self, PasswordForm};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::ApiError;
use crate::service::request::request_context;

/// How to interpret a submitted password.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PasswordKind {
    // The fields of this type document the variants. A doc comment here would give each variant its own schema.
    #[default]
    Auto,
    Clear,
    Hash,
}

/// A submitted password, classified as plain text or as a hash.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Password {
    ToHash(String),
    Hashed(String),
}

/// The recommended minimum password length, in characters. A shorter password causes a warning.
const ADVISED_LENGTH: usize = 8;

const CLEAR_HINT: &str = "if it is the password itself, say so with password_kind \"clear\"";

pub(crate) fn password(text: String, kind: PasswordKind) -> Result<Password, ApiError> {
    let refused = |why: std::fmt::Arguments<'_>| Err(ApiError::field("password", why));
    match (kind, stored::read(&text)) {
        (PasswordKind::Clear, _) => Ok(Password::ToHash(text)),
        (_, PasswordForm::Known(_)) => match check_hash(&text) {
            Ok(_) => Ok(Password::Hashed(stored::canonical(&text).into_owned())),
            Err(error) => refused(format_args!("{error}; {CLEAR_HINT}")),
        },
        (_, PasswordForm::UnknownHash) => {
            refused(format_args!("looks like a hash, but its format is unknown; {CLEAR_HINT}"))
        }
        (PasswordKind::Hash, _) => refused(format_args!("not a known hash format, but password_kind is \"hash\"")),
        (PasswordKind::Auto, PasswordForm::Lock) => refused(format_args!(
            "this value marks a locked account: leave the field out, or disable the record; {CLEAR_HINT}"
        )),
        (PasswordKind::Auto, PasswordForm::Ambiguous | PasswordForm::Clear) => Ok(Password::ToHash(text)),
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
        request_context::warn(format!("password: fewer than {ADVISED_LENGTH} characters are easy to guess"));
    }
    Ok(())
}

/// Returns whether a password field in a dump is a placeholder for a locked account, which has no password.
///
/// Fails if the text could be either a hash or a plain password, because a wrong guess would go unnoticed in a bulk
/// load.
pub(crate) fn is_lock(text: Option<&str>, kind: PasswordKind) -> Result<bool, ApiError> {
    match text.filter(|_| kind == PasswordKind::Auto).map(stored::read) {
        Some(PasswordForm::Ambiguous) => {
            let why = format_args!("it may be a password or the digest of one; {CLEAR_HINT}");
            Err(ApiError::field("password", why))
        }
        parsed => Ok(parsed == Some(PasswordForm::Lock)),
    }
}
