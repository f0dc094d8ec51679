//! Tells from a column's name whether its dates end accounts or open them.
//!
//! A start that is taken for an expiry admits exactly the accounts that are closed. So a name counts only if every part
//! of it is understood.

use crate::fields::normalize;

pub(super) enum DateMeaning {
    Ends,
    /// The date is an account's start, or the end of a lockout.
    Opens,
    Unknown,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    End,
    Start,
    Lock,
    Neutral,
}

const PARTS: [(Part, &str); 4] = [
    (Part::End, "exp expire expires expiry expiration end ends until till to thru bis ablauf caducidad"),
    (Part::Start, "from start starts begin begins notbefore ab von"),
    (Part::Lock, "lock locked lockout ban banned blocked suspended suspension disabled gesperrt sperre"),
    (Part::Neutral, "account acct user access contract valid active date time utc at on gültig gueltig datum fecha"),
];

pub(super) fn meaning(column: &str) -> DateMeaning {
    let name = normalize(column);
    let mut rest = name.as_str();
    let mut parts = Vec::new();
    while !rest.is_empty() {
        let words = PARTS.into_iter().flat_map(|(part, words)| words.split(' ').map(move |word| (part, word)));
        let longest = words.filter(|(_, word)| rest.starts_with(*word)).max_by_key(|(_, word)| word.len());
        let Some((part, word)) = longest else { return DateMeaning::Unknown };

        if part != Part::Neutral {
            parts.push(part);
        }
        rest = &rest[word.len()..];
    }

    match parts[..] {
        [Part::End] => DateMeaning::Ends,
        [Part::Start] | [Part::Lock, Part::End] => DateMeaning::Opens,
        _ => DateMeaning::Unknown,
    }
}
