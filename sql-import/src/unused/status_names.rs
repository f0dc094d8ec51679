//! Tells from a status column's name which fields can read it. The wrong field would open the closed accounts.

use super::words;

/// The beginnings of the words that name a flag which opens an account.
const OPENS: &str = "enable activ aktiv actif allow approved";
/// The beginnings of the words that name a flag which closes an account.
const CLOSES: &str = "disable inactiv inaktiv deactiv lock block suspend banned gesperrt sperr delete removed revoke \
    closed archived denied deny frozen terminated";
const NEGATIONS: [&str; 4] = ["not", "no", "non", "nicht"];

/// Returns the fields to offer, and what they do.
pub(super) fn offer(name: &str) -> (&'static str, &'static str) {
    let words = words(name);
    let has = |parts: &str| parts.split_whitespace().any(|part| words.iter().any(|word| word.starts_with(part)));
    let is_negated = words.iter().any(|word| NEGATIONS.contains(&word.as_str()));

    match (has(OPENS), has(CLOSES), is_negated) {
        (true, false, false) => ("status", "closes the accounts where it says no"),
        (false, true, false) => ("disabled deleted", "closes the accounts where it says yes"),
        _ => ("status disabled deleted", "closes accounts by it (the first where it says no, the others at a yes)"),
    }
}
