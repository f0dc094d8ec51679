//! Compares the columns that close accounts with those of earlier rounds.
//!
//! Such a column gives no user a value that its loss would clear. Its loss enables and creates users instead, as a
//! returning row does. So only the cluster's record of the earlier columns can show it.

use std::collections::BTreeMap;

use crate::intake::is_listed;
use crate::mapping::Mapping;

const CLOSING_FIELDS: [&str; 5] = ["status", "disabled", "disabled_until", "deleted", "shell"];
/// The cluster records this many characters of a column's name.
const MAX_NAME_CHARACTERS: usize = 128;

/// The column of each field that closes accounts.
pub type Columns = BTreeMap<String, String>;

/// Returns the columns to record for a round with this effective mapping. The lost ones among `earlier` stay.
pub fn columns(mapping: &Mapping, earlier: &Columns) -> Columns {
    let mut columns = lost(mapping, earlier);
    for field in CLOSING_FIELDS {
        if let Some(column) = mapping.fields.get(field).and_then(|rule| rule.column.as_ref()) {
            columns.insert(field.into(), column.chars().take(MAX_NAME_CHARACTERS).collect());
        }
    }
    columns
}

/// Returns a question about each lost column.
pub fn questions(mapping: &Mapping, earlier: &Columns) -> Vec<String> {
    let question = |(field, column): (String, String)| {
        format!(
            "column {column:?} has closed accounts in an earlier round, and nothing provides {field} now: \
             `--field {field}=COLUMN` names its column, and `--without {field}` lets the users in without it"
        )
    };
    lost(mapping, earlier).into_iter().map(question).collect()
}

/// Returns the columns whose fields the mapping neither provides nor leaves out on purpose.
fn lost(mapping: &Mapping, earlier: &Columns) -> Columns {
    let mut lost = earlier.clone();
    lost.retain(|field, column| {
        !mapping.fields.contains_key(field) && !mapping.excludes(field) && !is_listed(&mapping.without, column)
    });
    lost
}
