//! The conditions of a parsed filter line, and how each one tests a user.

use std::ops::{Bound, RangeBounds, RangeInclusive};

use flotilla_auth::name;
use flotilla_model::{KeyFingerprint, Name, State, User};

use super::summary::{UserState, expiry_time, quota_percent};

/// A parsed filter line. A user must meet all of its terms.
#[derive(Debug, PartialEq)]
pub(super) struct Filter {
    pub terms: Vec<Term>,
    /// The time of the search, in ms since 1970.
    pub now: u64,
}

#[derive(Debug, PartialEq)]
pub(super) enum Term {
    NameOrEmail(Part),
    Name(Part),
    Email(Part),
    Description(Part),
    Group(Name),
    /// The beginning of the name, in its exact case.
    Prefix(String),
    /// The beginning of a key's fingerprint, with its `SHA256:`.
    Key(String),
    Role(Name),
    State(UserState),
    QuotaPercent(Bound<f64>, Bound<f64>),
    NoQuota,
    Expiry(RangeInclusive<u64>),
    LastLogin(RangeInclusive<u64>),
}

impl Filter {
    pub fn matches(&self, state: &State, user: &User) -> bool {
        self.terms.iter().all(|term| match term {
            Term::NameOrEmail(part) => part.is_in(user.username.as_str()) || part.is_in(&user.email),
            Term::Name(part) => part.is_in(user.username.as_str()),
            Term::Email(part) => part.is_in(&user.email),
            Term::Description(part) => part.is_in(&user.description),
            Term::Group(group) => user.groups.iter().any(|one| one.group == *group),
            Term::Prefix(prefix) => user.username.as_str().starts_with(prefix),
            Term::Key(prefix) => has_key(user, prefix),
            Term::Role(role) => user.role.as_ref() == Some(role),
            Term::State(wanted) => wanted.applies(state, user, self.now),
            Term::QuotaPercent(low, high) => quota_percent(state, user).is_some_and(|is| (*low, *high).contains(&is)),
            Term::NoQuota => user.limits().is_none(),
            Term::Expiry(times) => times.contains(&expiry_time(user.expiration_date)),
            Term::LastLogin(times) => times.contains(&state.last_login(&user.username)),
        })
    }

    /// Returns a role that every match has.
    pub fn role(&self) -> Option<&Name> {
        self.terms.iter().find_map(|term| if let Term::Role(role) = term { Some(role) } else { None })
    }

    /// Returns a prefix that every matching name has.
    pub fn prefix(&self) -> Option<&str> {
        self.terms.iter().find_map(|term| if let Term::Prefix(prefix) = term { Some(prefix.as_str()) } else { None })
    }

    /// Returns the first text that is sought in names, as it was typed.
    pub fn first_word(&self) -> Option<&str> {
        self.terms.iter().find_map(|term| match term {
            Term::NameOrEmail(part) | Term::Name(part) => Some(part.typed.as_str()),
            _ => None,
        })
    }
}

fn has_key(user: &User, prefix: &str) -> bool {
    user.public_keys.iter().filter_map(|line| KeyFingerprint::of(line)).any(|key| key.to_string().starts_with(prefix))
}

/// A text that is sought inside other texts, in any case.
#[derive(Debug, PartialEq)]
pub(super) struct Part {
    typed: String,
    folded: String,
}

impl Part {
    pub fn new(typed: &str) -> Part {
        Part { typed: typed.to_owned(), folded: fold(typed) }
    }

    fn is_in(&self, text: &str) -> bool {
        // Most names need no folding, and so no allocation. The test has no early exit, so that it is vectorized.
        let needs_folding = text.bytes().fold(false, |seen, byte| seen | byte.is_ascii_uppercase() | !byte.is_ascii());
        if needs_folding { fold(text).contains(&self.folded) } else { text.contains(&self.folded) }
    }
}

/// Folds a text's case. The final sigma is unified, because a part may end where the whole word does not.
fn fold(text: &str) -> String {
    if text.is_ascii() { text.to_ascii_lowercase() } else { name::folded(text).replace('ς', "σ") }
}
