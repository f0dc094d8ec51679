//! Compares a source's columns with those of its last round. A field keeps its column until the operator names another.
//!
//! The loss of a status enables and creates users, as a returning row does. The loss of another column looks like an
//! edit while a second one feeds the same field. So only the cluster's record of the earlier columns can show it.

use std::collections::BTreeMap;

use crate::fields::normalize;
use crate::intake::{Layout, is_listed};
use crate::mapping::{Mapping, Rule};

/// The variable in which a node gives the recorded columns to `import lookup`, as a JSON object.
pub const LOOKUP_VARIABLE: &str = "FLOTILLA_IMPORT_COLUMNS";

/// The fields whose absence a plan cannot see in the changes of its users.
const RESTRICTING_FIELDS: [&str; 16] = [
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
/// The fields without which no row can be compared with its user. Not even revocations go on without their columns.
const UNRECORDED_FIELDS: [&str; 3] = ["username", "password_salt", "created_at"];
/// The fields that decide nothing, so that any column may provide them.
const LABEL_FIELDS: [&str; 2] = ["description", "additional_info"];
/// The cluster records this many bytes of a column's name.
const MAX_NAME_BYTES: usize = 128;

/// The column of each field.
pub type Columns = BTreeMap<String, String>;

/// Returns the columns to record for a round. The lost ones stay.
pub fn to_record(layout: &Layout) -> Columns {
    let mut columns = layout.lost_columns.clone();
    for (field, rule) in &layout.mapping.fields {
        if let Some(column) = &rule.column
            && !UNRECORDED_FIELDS.contains(&field.as_str())
        {
            columns.insert(field.clone(), shortened(column).to_owned());
        }
    }
    columns
}

/// Returns an earlier column of the field if it is lost: the source lacks it although `mapping` names it, or `rule` has
/// only guessed another.
pub(crate) fn lost_by(mapping: &Mapping, field: &str, rule: &Rule, present: &[String]) -> Option<String> {
    let earlier = mapping.earlier_columns.get(field)?;
    let column = rule.column.as_ref()?;
    let is_same = normalize(shortened(column)) == normalize(earlier);

    if mapping.names_column(field) {
        let missing = rule.columns().find(|name| !is_listed(present, name))?;
        return is_same.then(|| shortened(missing).to_owned());
    }

    let is_lost = !is_same && !LABEL_FIELDS.contains(&field) && !is_listed(&mapping.without, earlier);
    is_lost.then(|| earlier.clone())
}

/// Returns the earlier columns whose fields the effective mapping neither provides nor leaves out on purpose.
pub(crate) fn absent(mapping: &Mapping) -> Columns {
    let mut absent = mapping.earlier_columns.clone();
    absent.retain(|field, column| {
        let is_left_out = mapping.excludes(field) || is_listed(&mapping.without, column);
        !mapping.fields.contains_key(field) && !is_left_out && !LABEL_FIELDS.contains(&field.as_str())
    });
    absent
}

pub(crate) fn absent_restrictions(mapping: &Mapping) -> Columns {
    let mut absent = absent(mapping);
    absent.retain(|field, _| RESTRICTING_FIELDS.contains(&field.as_str()));
    absent
}

/// Returns a question about each lost column.
pub(crate) fn questions(lost: &Columns) -> impl Iterator<Item = String> {
    lost.iter().map(|(field, column)| {
        format!(
            "column {column:?} has provided {field} in an earlier round, and the columns have changed: \
             `--field {field}=COLUMN` names the right one in place of an option for the lost one, and \
             `--without {field}` lets the users in without it"
        )
    })
}

fn shortened(column: &str) -> &str {
    &column[..column.floor_char_boundary(MAX_NAME_BYTES)]
}
