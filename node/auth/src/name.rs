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

/// Returns the users whose names differ from `username` only by case.
pub fn case_variants<'a>(state: &'a State, username: &Username) -> Vec<&'a Arc<User>> {
    let mut found = state.users_spelled(&cases(username));
    found.retain(|user| user.username != *username && folded(user.username.as_str()) == folded(username.as_str()));
    found
}

/// Returns each letter of a name in lowercase and in uppercase. A letter without a capital of its own comes twice.
pub fn cases(username: &Username) -> Vec<[char; 2]> {
    let pair = |lower: char| {
        // Greek has two small letters for one capital.
        let is_its_capital = |upper: &char| lower == 'ς' || upper.to_lowercase().eq([lower]);
        [lower, lower.to_uppercase().next().filter(is_its_capital).unwrap_or(lower)]
    };
    folded(username.as_str()).chars().map(pair).collect()
}

fn composed(typed: &str) -> Cow<'_, str> {
    // Normalization sorts accents, and cannot make a valid name of so long a text.
    if typed.len() > crate::text::MAX_VALUE_BYTES || typed.is_ascii() { typed.into() } else { typed.nfc().collect() }
}
