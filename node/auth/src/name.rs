//! Names as people type them. Systems write `ë` as one character or as two; records hold the composed form (NFC). That is made here, at
//! the edge: apply must not depend on a library's Unicode tables.

use std::borrow::Cow;
use std::sync::Arc;

use flotilla_model::{InvalidName, Name, State, User, Username};
use unicode_normalization::UnicodeNormalization;

pub fn username(typed: &str) -> Result<Username, InvalidName> {
    Username::parse(&composed(typed))
}

/// Of an admin, a group, a folder or a role.
pub fn record_name(typed: &str) -> Result<Name, InvalidName> {
    Name::parse(&composed(typed))
}

/// Names that a person would take for one are equal in this form.
pub fn folded(typed: &str) -> String {
    composed(typed).to_lowercase()
}

/// Whom a login means: the name as typed, else in small letters. Servers on MySQL compared names without case.
pub fn user_meant<'a>(state: &'a State, typed: &str) -> Option<&'a Arc<User>> {
    state.user(&username(typed).ok()?).or_else(|| state.user(&username(&folded(typed)).ok()?))
}

fn composed(typed: &str) -> Cow<'_, str> {
    if typed.is_ascii() { typed.into() } else { typed.nfc().collect() }
}
