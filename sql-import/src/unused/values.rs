//! Counts the values of an unused column: the one place that decides which of them a plan may show.
//!
//! Any column may hold secrets, under a name in any language. So values are hidden unless all of them look like flags
//! or dates, or the column is named as a state.

use std::collections::BTreeMap;
use std::fmt;

use flotilla_auth::text::is_hidden;
use serde::{Deserialize, Serialize};

use super::{is_flag, name_has, words};
use crate::value::date;

/// The most different values of one column that a plan shows. It shows none of a column that has more.
const MAX_VALUES: usize = 10;
const MAX_CHARACTERS: usize = 40;
/// The parts of a column's name that suggest a secret.
const SECRET_NAMES: &str = "pass passwd passwor phrase pw pwd pin secret token key apikey hash salt seed answer hint \
    credential kennwort geheim antwort clave contrase senha mdp motdepasse wachtwoord hasło haslo heslo lösenord \
    salasana jelsz parol şifre sifre парол 密码 密碼 パスワード 비밀번호";
/// The parts of a column's name that suggest states. Under another name, repeated words may be shared passwords.
const STATE_NAMES: &str = "status state estado statut stato etat état zustand situa статус 状态 状態 shell";

/// What a plan says about an unused column.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ColumnValues {
    pub name: String,
    /// The number of rows in which the column is not empty.
    pub filled: u64,
    pub empty: u64,
    /// Each value with its number of rows. The map is empty if the values are many, or may be secret.
    pub values: BTreeMap<String, u64>,
}

impl fmt::Display for ColumnValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::from_iter(self.values.iter().map(|(value, rows)| format!("\"{value}\" ({rows})")));
        if parts.is_empty() {
            parts.push(format!("values that are many or may be secret ({})", self.filled));
        }
        if self.empty > 0 {
            parts.push(format!("empty ({})", self.empty));
        }
        write!(f, "{}: {}", self.name.replace(is_hidden, " "), parts.join(", "))
    }
}

pub(crate) struct ValueCounter {
    at: usize,
    column: ColumnValues,
    has_given_up: bool,
}

impl ValueCounter {
    pub fn new(at: usize, name: String) -> ValueCounter {
        let column = ColumnValues { name, filled: 0, empty: 0, values: BTreeMap::new() };
        ValueCounter { at, column, has_given_up: false }
    }

    pub fn note(&mut self, cells: &[&[u8]]) {
        // A row of a CSV file may end before a column without a name.
        let cell = cells.get(self.at).copied().unwrap_or_default().trim_ascii();
        if cell.is_empty() {
            self.column.empty += 1;
            return;
        }

        self.column.filled += 1;
        if self.has_given_up {
            return;
        }
        match str::from_utf8(cell) {
            Ok(text) if text.chars().count() <= MAX_CHARACTERS && !text.contains(is_hidden) => {
                *self.column.values.entry(text.to_owned()).or_default() += 1;
                self.has_given_up = self.column.values.len() > MAX_VALUES;
            }
            _ => self.has_given_up = true,
        }
    }

    /// Returns `None` if the column is empty in all rows, holds their ids, or gives all of them one shell.
    pub fn finish(mut self) -> Option<ColumnValues> {
        let are_distinct = self.column.empty == 0 && self.column.values.values().all(|rows| *rows == 1);
        if are_distinct && self.column.name.eq_ignore_ascii_case("id") {
            return None;
        }

        if self.has_given_up || !may_show(&self.column) {
            self.column.values.clear();
        }

        let ColumnValues { name, filled, empty, values } = &self.column;
        let is_one_shell = name.eq_ignore_ascii_case("shell") && values.len() == 1 && *empty == 0;
        (*filled > 0 && !is_one_shell).then_some(self.column)
    }
}

fn may_show(ColumnValues { name, values, .. }: &ColumnValues) -> bool {
    // A date of birth is a common password, and a common answer to a secret question.
    let is_secret = suggests_secret(name);
    let is_public =
        |text: &str| text.len() == 1 || is_flag(&text.to_lowercase()) || (!is_secret && date::is_date(text));
    if values.keys().all(|text| is_public(text)) {
        return true;
    }

    let are_states = values.keys().all(|text| is_public(text) || is_like_a_state(text));
    are_states && !is_secret && name_has(name, STATE_NAMES)
}

/// Returns whether a name suggests a secret, also as a compound such as `ftppass` or `pwd2`.
fn suggests_secret(name: &str) -> bool {
    let is_compound = |word: &String| {
        let word = word.trim_matches(char::is_numeric);
        SECRET_NAMES.split_whitespace().any(|part| word.starts_with(part) || word.ends_with(part))
    };
    name_has(name, SECRET_NAMES) || words(name).iter().any(is_compound)
}

/// Returns whether the text is a number that is too short for a PIN, or words without digits or random capitals.
fn is_like_a_state(text: &str) -> bool {
    if text.parse::<i16>().is_ok() {
        return text.len() <= 3;
    }

    // Many scripts have marks that Unicode does not count as letters.
    let is_words = text.chars().all(|c| !c.is_ascii() || c.is_ascii_alphabetic() || " -_/,".contains(c));
    let capitals = text.matches(char::is_uppercase).count();
    is_words && text.chars().count() <= 24 && (capitals <= 3 || !text.contains(char::is_lowercase))
}
