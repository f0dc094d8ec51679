//! Puts the changed fields of an event into words.

use std::collections::BTreeSet;

use flotilla_model::KeyFingerprint;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::settings::label;
use super::value::cell;

/// The old and new value of a changed field. Secrets are redacted.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FieldChange")]
pub struct ChangeView {
    pub field: String,
    pub before: String,
    pub after: String,
}

/// Returns one setting of a new or a deleted record, such as "Space 5 GiB".
pub fn setting(ChangeView { field, before, after }: &ChangeView) -> String {
    match parse(if after.is_empty() { before } else { after }) {
        Value::Array(keys) if field == "public_keys" && keys.len() == 1 => "1 key".to_owned(),
        Value::Array(keys) if field == "public_keys" => format!("{} keys", keys.len()),
        value => format!("{} {}", field_label(field), display(field, &value)),
    }
}

/// Returns the label of a field. These lists hold what is denied, although their forms ask what is allowed.
fn field_label(field: &str) -> &str {
    match field.trim_start_matches("user_settings.") {
        "denied_login_methods" => "Denied methods",
        "denied_protocols" => "Denied protocols",
        "data_transfer" => "Transfer quota",
        "filters" => "Rules",
        field => label(field),
    }
}

/// Returns a change in words. An object, such as the permissions, gives one row for each key that differs.
pub fn rows(change: &ChangeView) -> Vec<ChangeView> {
    let (field, before, after) = (&change.field, parse(&change.before), parse(&change.after));
    if let (Some(old), Some(new)) = (before.as_object(), after.as_object()) {
        let keys = BTreeSet::from_iter(old.keys().chain(new.keys()).filter(|key| before[key] != after[key]));
        let row = |key: &String| ChangeView {
            field: match field.ends_with("filters") {
                true => field_label(key).to_owned(),
                false => format!("{} {key}", field_label(field)),
            },
            before: display(key, &before[key]),
            after: display(key, &after[key]),
        };
        return keys.into_iter().map(row).collect();
    }
    let after = if field == "password" && before == after { "replaced".to_owned() } else { display(field, &after) };
    vec![ChangeView { field: field_label(field).to_owned(), before: display(field, &before), after }]
}

/// Parses a value of the history. One that was truncated stays text.
pub fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_else(|_| json.into())
}

/// Formats a field's value for people.
pub fn display(field: &str, value: &Value) -> String {
    if let Some(rules) = super::past_rules::display(field, value) {
        return rules;
    }
    let text = match value {
        Value::Null => String::new(),
        Value::String(_) if field == "password" => "set".to_owned(),
        Value::String(text) => {
            let key = (field == "public_keys" && !text.starts_with('[')).then(|| KeyFingerprint::of(text));
            key.flatten().map_or_else(|| text.clone(), |key| key.to_string())
        }
        Value::Array(items) => Vec::from_iter(items.iter().map(|item| display(field, item))).join(", "),
        Value::Object(parts) => {
            Vec::from_iter(parts.iter().map(|(key, part)| format!("{key}: {}", display(key, part)))).join("; ")
        }
        Value::Number(_) | Value::Bool(_) => cell(field, value),
    };
    if text.is_empty() { "none".to_owned() } else { text }
}
