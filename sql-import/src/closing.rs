//! Compares the columns that close or restrict accounts with those of earlier rounds.
//!
//! The loss of a status enables and creates users, as a returning row does. The loss of a restriction looks like an edit
//! while another column feeds the same field. So only the cluster's record of the earlier columns can show it.

use std::collections::BTreeMap;

use crate::intake::is_listed;
use crate::mapping::Mapping;

const CLOSING_FIELDS: [&str; 16] = [
    "status",
    "disabled",
    "disabled_until",
    "deleted",
    "shell",
    "filters",
    "allowed_ip",
    "denied_ip",
    "permissions",
    "writable",
    "read_only",
    "expiration_date",
    "password_expires",
    "upload_data_transfer",
    "download_data_transfer",
    "total_data_transfer",
];
/// The cluster records this many characters of a column's name.
const MAX_NAME_CHARACTERS: usize = 128;

/// The column of each field that closes or restricts accounts.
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
            "column {column:?} has restricted accounts in an earlier round, and nothing provides {field} now: \
             `--field {field}=COLUMN` names its column, and `--without {field}` lets the users in without it"
        )
    };
    lost(mapping, earlier).into_iter().map(question).collect()
}

/// Returns the columns whose fields the mapping neither provides nor leaves out on purpose.
pub fn lost(mapping: &Mapping, earlier: &Columns) -> Columns {
    let mut lost = earlier.clone();
    lost.retain(|field, column| {
        !mapping.fields.contains_key(field) && !mapping.excludes(field) && !is_listed(&mapping.without, column)
    });
    lost
}
