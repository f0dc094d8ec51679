//! Unicode normalization and case folding of names.
//!
//! Systems encode `ë` as one character or as two, and the cluster stores the composed form (NFC). Names are normalized
//! before they enter the Raft log, because the state machine must not depend on a library's Unicode tables.

use std::borrow::Cow;
use std::sync::Arc;

use flotilla_model::{InvalidName, Name, State, User, Username};
use unicode_normalization::UnicodeNormalization;

pub fn username(typed: &str) -> Result<Username, InvalidName> {
    Username::parse(&composed(typed))
}

/// Normalizes and parses the name of an admin, group, folder or role.
pub fn record_name(typed: &str) -> Result<Name, InvalidName> {
    Name::parse(&composed(typed))
}

/// Returns the name in lowercase NFC, for comparing names that people would consider equal.
pub fn folded(typed: &str) -> String {
    composed(typed).to_lowercase()
}

/// Finds the user for a login name, first as typed and then in lowercase. The second lookup serves users who come from
/// servers backed by MySQL, which ignores case.
pub fn find_login_user<'a>(state: &'a State, typed: &str) -> Option<&'a Arc<User>> {
    state.user(&username(typed).ok()?).or_else(|| state.user(&username(&folded(typed)).ok()?))
}

/// Returns the users whose names differ from `username` only by case. Builds the spellings letter by letter and drops
/// those that begin no existing name, so it needs few lookups.
pub fn case_variants<'a>(state: &'a State, username: &Username) -> Vec<&'a Arc<User>> {
    let mut beginnings = vec![String::new()];
    for letter in folded(username.as_str()).chars() {
        let mut cases = vec![letter.to_string(), letter.to_uppercase().collect()];
        cases.dedup();
        let longer = beginnings.iter().flat_map(|beginning| cases.iter().map(move |case| format!("{beginning}{case}")));
        beginnings = longer.filter(|beginning| cases.len() == 1 || state.has_name_with_prefix(beginning)).collect();
    }
    let found = beginnings.iter().filter_map(|name| state.user(&Username::parse(name).ok()?));
    found
        .filter(|user| user.username != *username && folded(user.username.as_str()) == folded(username.as_str()))
        .collect()
}

fn composed(typed: &str) -> Cow<'_, str> {
    if typed.is_ascii() { typed.into() } else { typed.nfc().collect() }
}
