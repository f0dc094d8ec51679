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

/// The users whose names differ from this one only by case. It follows the beginnings that some name has, so it reads few rows.
pub fn twins<'a>(state: &'a State, username: &Username) -> Vec<&'a Arc<User>> {
    let mut beginnings = vec![String::new()];
    for letter in folded(username.as_str()).chars() {
        let mut cases = vec![letter.to_string(), letter.to_uppercase().collect()];
        cases.dedup();
        let longer = beginnings.iter().flat_map(|beginning| cases.iter().map(move |case| format!("{beginning}{case}")));
        beginnings = longer.filter(|beginning| cases.len() == 1 || state.has_name_beginning(beginning)).collect();
    }
    let found = beginnings.iter().filter_map(|name| state.user(&Username::parse(name).ok()?));
    found
        .filter(|user| user.username != *username && folded(user.username.as_str()) == folded(username.as_str()))
        .collect()
}

fn composed(typed: &str) -> Cow<'_, str> {
    if typed.is_ascii() { typed.into() } else { typed.nfc().collect() }
}
