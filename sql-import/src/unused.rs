//! Detects source columns that the import would ignore although their names or values suggest a restriction on users,
//! such as a status, an expiry or a limit. Such a column stops the plan. No list of names is complete, so [`values`]
//! reports every unused column.

mod date_names;
mod status_names;
pub(crate) mod values;

use flotilla_sftpgo::quoted;

use self::date_names::DateMeaning;
use crate::fields::normalize;
use crate::mapping::{Mapping, REPEATABLE_FIELDS};
use crate::value::{self, date, number};

#[derive(Clone, Copy, PartialEq, Eq)]
enum RestrictionKind {
    Shell,
    Ageing,
    SecondFactor,
    Expiry,
    Limit,
    Addresses,
    Permission,
    Status,
}

/// The fragments of a column name that suggest each kind of user restriction.
const NAMES: [(RestrictionKind, &str); 8] = [
    (RestrictionKind::Shell, "shell loginshell"),
    (RestrictionKind::Ageing, "passwordexpir"),
    (RestrictionKind::SecondFactor, "twofactor totp otp 2fa mfa"),
    (
        RestrictionKind::Expiry,
        "expir expire expiry exp valid until end ends enddate deadline bis ablauf gueltig gültig caduc",
    ),
    (
        RestrictionKind::Limit,
        "limit quota diskquota max maxlogin maxsize maxconn maximum bandwidth rate loadrate speed hours",
    ),
    (RestrictionKind::Addresses, "ip ips cidr whitelist allowlist blacklist"),
    (RestrictionKind::Permission, "perm permission rights readonly write ro rw acl can"),
    (
        RestrictionKind::Status,
        "status state enable disable activ active aktiv actif lock locked block suspend ban banned gesperrt sperr \
                    delete removed revoke closed archived approved allow denied deny frozen terminated",
    ),
];
/// The words that mark a column as history or statistics.
const HISTORY_WORDS: [&str; 9] =
    ["last", "first", "used", "count", "created", "updated", "modified", "accessed", "joined"];
const STATES: [&str; 17] = [
    "0.0", "1.0", "-1", "x", "j", "ja", "nein", "oui", "non", "si", "aktiv", "gesperrt", "open", "closed", "expired",
    "deleted", "banned",
];
/// The number of bytes examined in each cell. No flag, date or number is longer.
const MAX_VALUE_BYTES: usize = 40;

/// A summary of the values seen in an unused column.
#[derive(Default)]
pub(crate) struct UnusedColumn {
    pub at: usize,
    name: String,
    by_name: Option<RestrictionKind>,
    by_value: Option<RestrictionKind>,
    first: Option<String>,
    /// A user whose cell makes the column look like a restriction.
    example: String,
    varies: bool,
    has_other_than_flags: bool,
    has_login_shell: bool,
}

impl UnusedColumn {
    /// Starts tracking the values of a column that the import does not use. Returns `None` if the name suggests an id
    /// or a statistic, which cannot restrict a user.
    pub fn new(at: usize, name: &str) -> Option<UnusedColumn> {
        let (words, whole) = (words(name), normalize(name));
        let by_name = NAMES.iter().find(|(_, parts)| name_has(name, parts)).map(|(kind, _)| *kind);
        // `max_file_count` is a limit, but `used_quota` is not.
        let is_record = match by_name {
            Some(_) => {
                words.iter().any(|word| word == "used")
                    || whole.starts_with("last") && by_name != Some(RestrictionKind::Expiry)
            }
            None => words.iter().any(|word| word == "id" || HISTORY_WORDS.contains(&word.as_str())),
        };
        (!is_record).then(|| UnusedColumn { at, name: name.into(), by_name, ..UnusedColumn::default() })
    }

    pub fn note(&mut self, cell: &[u8], username: &str) {
        let cell = cell.trim_ascii();
        let text = &*String::from_utf8_lossy(&cell[..cell.len().min(MAX_VALUE_BYTES)]).to_lowercase();
        let differs = self.first.get_or_insert_with(|| text.into()) != text;
        if differs && !self.varies && self.by_value.is_none() {
            self.example = username.into();
        }
        self.varies |= differs;
        self.has_login_shell |= self.by_name == Some(RestrictionKind::Shell) && value::is_login_shell(text, &[]);
        if text.is_empty() || self.by_value.is_some() {
            return;
        }
        self.has_other_than_flags = self.has_other_than_flags || !is_flag(text);
        self.by_value = match self.by_name {
            Some(RestrictionKind::Status | RestrictionKind::Permission) => self.by_name,
            Some(RestrictionKind::Shell) => self.by_name.filter(|_| !value::is_login_shell(text, &[])),
            Some(_) => self.by_name.filter(|_| value::is_set(text) && !["-1", "*"].contains(&text)),
            None if ["disabled", "inactive", "locked", "blocked", "suspended", "expired"].contains(&text) => {
                Some(RestrictionKind::Status)
            }
            None if date::is_in_future(text) => Some(RestrictionKind::Expiry),
            None if is_size(text) => Some(RestrictionKind::Limit),
            None => None,
        };
        if self.by_value.is_some() {
            self.example = username.into();
        }
    }

    /// Returns whether only further rows can show that the cells so far close accounts.
    pub fn needs_other_rows(&self) -> bool {
        match self.by_name {
            None => self.by_value.is_none() && !self.has_other_than_flags,
            Some(RestrictionKind::Status | RestrictionKind::Permission) => self.by_value.is_none(),
            Some(RestrictionKind::Shell) => self.by_value.is_some() && !self.has_login_shell,
            Some(_) => false,
        }
    }

    /// Returns a message that asks the operator to map or exclude this column, if the column seems to restrict users.
    pub fn question(&self, mapping: &Mapping) -> Option<String> {
        let is_flag = self.by_name.is_none() && self.varies && !self.has_other_than_flags;
        let (what, fields, effect) = match self.by_value.or(is_flag.then_some(RestrictionKind::Status))? {
            // If no user has a real shell, the old server does not require one.
            RestrictionKind::Shell if !self.has_login_shell => return None,
            RestrictionKind::Shell => {
                ("shells that may close accounts", "shell", "disables every user with nologin or false")
            }
            RestrictionKind::Ageing => ("password ageing", "password_expires", "ends each account on that day"),
            RestrictionKind::SecondFactor => ("a second factor", "", ""),
            RestrictionKind::Expiry => match date_names::meaning(&self.name) {
                DateMeaning::Ends => ("an expiry", "expiration_date", "ends each account on that day"),
                DateMeaning::Opens => {
                    ("a start or a lockout's end", "disabled_until", "disables each user until a run after that date")
                }
                DateMeaning::Unknown => ("a date that may end accounts or open them (--field says which)", "", ""),
            },
            RestrictionKind::Limit => {
                ("a limit", "quota_size quota_files max_sessions upload_bandwidth download_bandwidth", "enforces it")
            }
            RestrictionKind::Addresses => ("a list of addresses", "allowed_ip denied_ip", "enforces it"),
            RestrictionKind::Permission => ("a permission", "permissions writable read_only", "enforces it"),
            RestrictionKind::Status => {
                let (fields, effect) = status_names::offer(&self.name);
                ("a status", fields, effect)
            }
        };
        let column = quoted(&self.name);
        let options = Vec::from_iter(fields.split_whitespace().map(|field| field_options(mapping, field, &self.name)));
        let mapped =
            if options.is_empty() { String::new() } else { format!("{} {effect}, and ", options.join(" or ")) };
        // `--without` would also drop a field of this name, which another column fills.
        let ignore = if mapping.fields.contains_key(&self.name) { "--harmless" } else { "--without" };
        Some(format!(
            "column {:?} looks like {what}, as for user {}: {mapped}`{ignore} {column}` lets the users in without it",
            self.name, self.example
        ))
    }
}

/// Returns the options that map a column to a field. They repeat the columns that a repeatable field has already,
/// because a lone `--field` would replace those.
fn field_options(mapping: &Mapping, field: &str, column: &str) -> String {
    let rule = mapping.fields.get(field).filter(|_| REPEATABLE_FIELDS.contains(&field));
    let columns = rule.iter().flat_map(|rule| rule.columns()).map(String::as_str).chain([column]);
    let options = Vec::from_iter(columns.map(|column| format!("--field {field}={}", quoted(column))));
    format!("`{}`", options.join(" "))
}

/// Returns whether a column's name has one of the fragments in `parts`. A fragment of up to three bytes must match a
/// whole word of the name, and a fragment of four or five the start of a word. Longer fragments match anywhere.
fn name_has(name: &str, parts: &str) -> bool {
    let words = words(name);
    let whole = normalize(name);
    parts.split(' ').any(|part| match part.len() {
        ..=3 => words.iter().any(|word| word == part),
        4..=5 => words.iter().any(|word| word.starts_with(part)),
        _ => whole.contains(part),
    })
}

fn is_flag(lowercase: &str) -> bool {
    STATES.contains(&lowercase) || value::is_enabled(lowercase, &[]).is_ok()
}

fn is_size(text: &str) -> bool {
    ["kb", "mb", "gb", "tb", "ib"].iter().any(|unit| text.ends_with(unit))
        && number::size(text, None).is_ok_and(|bytes| bytes > 0)
}

/// Splits a name such as `validTo` or `VALID_TO` into lowercase words.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(letter);
    }
    spaced.split(|c: char| !c.is_alphanumeric()).map(str::to_lowercase).collect()
}
