//! Parses a filter line, such as `acme role:partners quota>90 disabled`. `user list --help` lists the terms.

use std::mem::discriminant;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::RangeInclusive;

use flotilla_auth::name;
use flotilla_model::KeyFingerprint;

use super::filter::{Filter, Part, Term};
use super::summary::UserState;
use crate::error::ApiError;
use crate::human::date;

/// The maximum length of a line. It leaves room for a pasted RSA key.
const MAX_LINE_BYTES: usize = 4_096;
const MAX_TERMS: usize = 16;
const OPERATORS: [char; 4] = [':', '<', '>', '='];

const UNKNOWN: &str =
    "use name:, email:, description:, key:, group:, role:, state:, quota, expires or login, or put the text in quotes";
const STATE: &str = "the states are enabled, disabled, expired and moving";
const QUOTA: &str = "write a percentage such as quota>90 or quota<=10, or quota:none";
const EXPIRES: &str = "write expires<14d, expires>2027-01-31 or expires:never";
const LOGIN: &str = "write login>90d, login<2027-01-31 or login:never";

/// Parses a line. Durations count from `now`, in ms since 1970.
pub(super) fn parse(line: &str, now: u64) -> Result<Filter, ApiError> {
    if line.len() > MAX_LINE_BYTES {
        return Err(ApiError::field("filter", format_args!("at most {MAX_LINE_BYTES} bytes")));
    }
    if let Some(key) = pasted_key(line) {
        return Ok(Filter { terms: vec![Term::Key(key.to_string())], now });
    }
    // The word is shortened, because gRPC sends errors in headers.
    let invalid = |word: &str, why| ApiError::field("filter", format_args!("{:?}: {why}", format!("{word:.40}")));
    let terms = words(line)?.into_iter().map(|word| term(word, now).map_err(|why| invalid(word, why)));
    Ok(Filter { terms: terms.collect::<Result<_, _>>()?, now })
}

/// Quotes a text if necessary, so that a filter line takes it literally.
pub fn quote(text: &str) -> String {
    let is_special = |c: char| c.is_whitespace() || OPERATORS.contains(&c) || c == '"' || c == '*';
    if text.contains(is_special) || state(text).is_some() {
        return format!("\"{}\"", text.replace('"', "\"\""));
    }
    text.to_owned()
}

/// Adds a term to a line, in place of any terms of the same kind.
pub fn with_term(line: &str, added: &str) -> String {
    let kind = |word: &str| match term(word, 0).ok()? {
        Term::QuotaPercent(..) => Some(discriminant(&Term::NoQuota)),
        other => Some(discriminant(&other)),
    };
    let line = pasted_key(line).map_or_else(|| line.to_owned(), |key| key.to_string());
    let mut words = words(&line).unwrap_or_else(|_| vec![&line]);
    words.retain(|word| kind(word) != kind(added));
    words.push(added);
    words.join(" ")
}

/// Removes the quotes around a literal text. A quote inside the text is written twice.
fn unquote(text: &str) -> String {
    let inner = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.map_or_else(|| text.to_owned(), |inner| inner.replace("\"\"", "\""))
}

/// Returns the fingerprint, if the whole line is a public key.
fn pasted_key(line: &str) -> Option<KeyFingerprint> {
    let mut words = line.split_whitespace();
    let (kind, key) = (words.next()?, words.next()?);
    let is_key = ["ssh-", "ecdsa-", "sk-"].iter().any(|start| kind.starts_with(start)) && key.starts_with("AAAA");
    is_key.then(|| KeyFingerprint::of(&format!("{kind} {key}")))?
}

/// Splits a line at white space outside quotes.
fn words(line: &str) -> Result<Vec<&str>, ApiError> {
    let mut in_quotes = false;
    let is_gap = |c: char| {
        in_quotes ^= c == '"';
        !in_quotes && c.is_whitespace()
    };
    let words: Vec<&str> = line.split(is_gap).filter(|word| !word.is_empty()).collect();
    if in_quotes {
        return Err(ApiError::field("filter", "a quote is not closed"));
    }
    if words.len() > MAX_TERMS {
        return Err(ApiError::field("filter", format_args!("at most {MAX_TERMS} terms")));
    }
    Ok(words)
}

fn term(word: &str, now: u64) -> Result<Term, &'static str> {
    let Some(at) = word.find(OPERATORS).filter(|_| !word.starts_with('"')) else {
        return state(word).map_or_else(|| name_term(word, Term::NameOrEmail), Ok);
    };
    let (field, rest) = word.split_at(at);
    let (operator, raw) = rest.split_at(if rest.starts_with("<=") || rest.starts_with(">=") { 2 } else { 1 });
    let value = unquote(raw);
    match (field.to_ascii_lowercase().as_str(), operator) {
        ("quota", _) => quota(operator, &value).ok_or(QUOTA),
        ("expires", _) => expiry(operator, &value, now).map(Term::Expiry).ok_or(EXPIRES),
        ("login", _) => last_login(operator, &value, now).map(Term::LastLogin).ok_or(LOGIN),
        ("name", ":") => name_term(raw, Term::Name),
        ("email", ":") => Ok(Term::Email(Part::new(required(&value)?))),
        ("key" | "sha256", ":") => {
            let digest = required(value.trim_start_matches("SHA256:").trim_end_matches('='))?;
            Ok(Term::Key(format!("SHA256:{digest}")))
        }
        ("description", ":") => Ok(Term::Description(Part::new(required(&value)?))),
        ("group", ":") => name::record_name(required(&value)?).map(Term::Group).map_err(|error| error.reason),
        ("role", ":") => name::record_name(required(&value)?).map(Term::Role).map_err(|error| error.reason),
        ("state", ":") => state(&value).ok_or(STATE),
        _ => Err(UNKNOWN),
    }
}

/// Refuses an empty value. It is more likely an unset variable than a request for all users.
fn required(value: &str) -> Result<&str, &'static str> {
    if value.is_empty() { Err("a value is missing") } else { Ok(value) }
}

/// Parses `acme*` as a prefix, and any other text with `part`.
fn name_term(raw: &str, part: fn(Part) -> Term) -> Result<Term, &'static str> {
    let stem = raw.strip_suffix('*').unwrap_or(raw);
    if stem.contains('*') && !stem.starts_with('"') {
        return Err("a * may only end a word; a word without it matches anywhere in the name");
    }
    let text = unquote(stem);
    // Stored names are normalized.
    let text = name::username(required(&text)?).map_or(text, String::from);
    Ok(if stem == raw { part(Part::new(&text)) } else { Term::Prefix(text) })
}

fn state(word: &str) -> Option<Term> {
    UserState::ALL.into_iter().find(|state| state.word().eq_ignore_ascii_case(word)).map(Term::State)
}

fn quota(operator: &str, value: &str) -> Option<Term> {
    let number = value.strip_suffix('%').unwrap_or(value).parse::<f64>().ok();
    let percent = number.filter(|percent| percent.is_finite() && *percent >= 0.0);
    match operator {
        ":" if value == "none" => Some(Term::NoQuota),
        ">" => Some(Term::QuotaPercent(Excluded(percent?), Unbounded)),
        ">=" => Some(Term::QuotaPercent(Included(percent?), Unbounded)),
        "<" => Some(Term::QuotaPercent(Unbounded, Excluded(percent?))),
        "<=" => Some(Term::QuotaPercent(Unbounded, Included(percent?))),
        _ => None,
    }
}

fn expiry(operator: &str, value: &str, now: u64) -> Option<RangeInclusive<u64>> {
    match (operator, date::age_ms(value)) {
        (":", _) if value == "never" => Some(u64::MAX..=u64::MAX),
        ("<" | "<=", Some(span)) => Some(now + 1..=now.checked_add(span)?),
        (">" | ">=", Some(span)) => Some((now + 1).checked_add(span)?..=u64::MAX),
        _ => dates(operator, value),
    }
}

fn last_login(operator: &str, value: &str, now: u64) -> Option<RangeInclusive<u64>> {
    match (operator, date::age_ms(value)) {
        (":", _) if value == "never" => Some(0..=0),
        ("<" | "<=", Some(age)) => Some(now.saturating_sub(age) + 1..=u64::MAX),
        (">" | ">=", Some(age)) => Some(0..=now.saturating_sub(age)),
        _ => dates(operator, value),
    }
}

/// Returns the times before, on or after a day or a moment.
/// Dates are in UTC, and `login:2027-01-31` means that whole day.
fn dates(operator: &str, value: &str) -> Option<RangeInclusive<u64>> {
    let first = date::parse_beginning(value).ok().filter(|first| *first > 0)?;
    let last = date::parse(value).ok()?;
    match operator {
        ":" => Some(first..=last),
        "<" => Some(0..=first - 1),
        "<=" => Some(0..=last),
        ">" => Some(last.checked_add(1)?..=u64::MAX),
        ">=" => Some(first..=u64::MAX),
        _ => None,
    }
}
