//! Shows the fields of a change before and after it.

use std::collections::BTreeSet;

use flotilla_api::human::value::cell;
use flotilla_api::service::events::{ChangeView, EventView};
use flotilla_model::KeyFingerprint;
use maud::{Markup, html};
use serde_json::Value;

use crate::ui;

const MAX_ROWS: usize = 24;
const MAX_VALUE_CHARS: usize = 300;

/// Renders at most `limit` differences of an update. A new or deleted record gets one line with its settings.
pub fn differences(event: &EventView, limit: usize) -> Markup {
    if !event.kind.ends_with("_updated") {
        return settings(event, limit);
    }
    let (rows, limit) = (Vec::from_iter(event.changes.iter().flat_map(rows)), limit.min(MAX_ROWS));
    html! {
        @for ChangeView { field, before, after } in rows.iter().take(limit) {
            p.diff {
                (ui::text(field)) " " del { (shortened(before)) } " "
                span role="img" aria-label="became" { "→" } " " ins { (shortened(after)) }
            }
        }
        @if rows.len() > limit { small { "And " (ui::plural(rows.len() - limit, "more difference")) "." } }
    }
}

fn settings(event: &EventView, limit: usize) -> Markup {
    let setting =
        |ChangeView { field, before, after }: &ChangeView| match parse(if after.is_empty() { before } else { after }) {
            Value::Array(keys) if field == "public_keys" => ui::plural(keys.len(), "key"),
            value => format!("{field} {}", display(field, &value)),
        };
    let settings = event.changes.iter().filter(|change| change.field != "status").take(limit).map(setting);
    html! { @if !event.changes.is_empty() { small { (shortened(&Vec::from_iter(settings).join(" · "))) } } }
}

/// Returns a change in words. An object, such as the permissions, gives one row for each key that differs.
fn rows(change: &ChangeView) -> Vec<ChangeView> {
    let (field, before, after) = (&change.field, parse(&change.before), parse(&change.after));
    if let (Some(old), Some(new)) = (before.as_object(), after.as_object()) {
        let keys = BTreeSet::from_iter(old.keys().chain(new.keys()).filter(|key| before[key] != after[key]));
        let row = |key: &String| ChangeView {
            field: format!("{field} {key}"),
            before: display(key, &before[key]),
            after: display(key, &after[key]),
        };
        return keys.into_iter().map(row).collect();
    }
    let after = if field == "password" && before == after { "replaced".to_owned() } else { display(field, &after) };
    vec![ChangeView { field: field.clone(), before: display(field, &before), after }]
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

fn shortened(text: &str) -> Markup {
    let start = format!("{text:.MAX_VALUE_CHARS$}");
    html! { (ui::text(&start)) @if start.len() < text.len() { "…" } }
}
