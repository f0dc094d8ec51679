//! Shows an event as a row: whole in JSON, and with its main details and shortened values in a table.

use flotilla_api::human::event::job;
use flotilla_api::human::{date, value};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::sentence;
use crate::output::{self, Output, terminal};

const COLUMNS: &[&str] = &["number", "time", "kind", "object", "actor", "source", "details", "changes"];
/// The details that only JSON and YAML show.
const MINOR_DETAILS: &[&str] =
    &["address", "bytes_downloaded", "bytes_uploaded", "elapsed_ms", "ended_at", "home", "role", "session", "status"];
/// The lengths at which a table shortens a changed value and a detail.
const MAX_VALUE_BYTES: usize = 120;
const MAX_DETAIL_BYTES: usize = 512;
/// How much of a shortened value stays before its first difference.
const CONTEXT_BYTES: usize = 20;

pub(super) fn output(events: &[v1::Event]) -> Output {
    Output::preformatted(events.iter().map(to_json).collect(), table(events))
}

pub(super) fn table(events: &[v1::Event]) -> String {
    if terminal::width().is_some() {
        let row =
            |event: &v1::Event| json!({"number": event.number, "time_utc": clock(event), "event": sentence::of(event)});
        return output::table(&["number", "time_utc", "event"], &Vec::from_iter(events.iter().map(row)));
    }
    output::table(COLUMNS, &Vec::from_iter(events.iter().map(to_cells)))
}

pub(super) fn line(event: &v1::Event) -> String {
    if terminal::width().is_some() {
        return format!("{}  {}", clock(event), value::sanitize(&sentence::of(event)));
    }
    let row = to_cells(event);
    let texts = ["time", "kind", "object", "actor", "changes", "details"].map(|name| value::cell(name, &row[name]));
    format!("{:>8}  {}", event.number, texts.join("  "))
}

pub(super) fn to_json(event: &v1::Event) -> Value {
    let changes =
        Vec::from_iter(event.changes.iter().map(|change| change_text(&change.field, &change.before, &change.after)));
    json!({
        "number": event.number,
        "time": date::rfc3339(event.timestamp),
        "timestamp": event.timestamp,
        "kind": event.kind,
        "object": format!("{} {}", event.object_type, event.object_name),
        "object_type": event.object_type,
        "object_name": event.object_name,
        "actor": event.actor,
        "source": event.source,
        "changes": changes,
        "details": event.details,
        "log_index": event.log_index,
        "resume_token": event.resume_token,
    })
}

fn to_cells(event: &v1::Event) -> Value {
    let shown = event.details.iter().filter(|(name, value)| is_shown(event, name, value));
    let mut details =
        Vec::from_iter(shown.map(|(name, value)| format!("{name}: {}", excerpt(value, 0, MAX_DETAIL_BYTES))));
    details.sort();
    let mut row = to_json(event);
    row["details"] = details.into();
    row["changes"] = event.changes.iter().map(short_change).collect();
    row
}

fn is_shown(event: &v1::Event, name: &str, value: &str) -> bool {
    match name {
        // A file event's user is its actor.
        "username" => event.object_type != "file",
        "size" => value != "0" || ["upload", "download", "truncate"].contains(&event.kind.as_str()),
        "protocol" => value == "FTP" || value == "HTTP" || job(value).is_some(),
        "reached_end" => value == "false",
        _ => !MINOR_DETAILS.contains(&name),
    }
}

/// Shows long values from where they begin to differ.
fn short_change(v1::FieldChange { field, before, after }: &v1::FieldChange) -> String {
    let common = before.bytes().zip(after.bytes()).take_while(|(one, other)| one == other).count();
    let start = if before.len().max(after.len()) > MAX_VALUE_BYTES { common.saturating_sub(CONTEXT_BYTES) } else { 0 };
    change_text(field, &excerpt(before, start, MAX_VALUE_BYTES), &excerpt(after, start, MAX_VALUE_BYTES))
}

fn excerpt(text: &str, start: usize, length: usize) -> String {
    let (start, end) = (text.floor_char_boundary(start), text.floor_char_boundary(start + length));
    let mark = |is_cut| if is_cut { "…" } else { "" };
    [mark(start > 0), &text[start..end], mark(end < text.len())].concat()
}

fn change_text(field: &str, before: &str, after: &str) -> String {
    let [before, after] = [before, after].map(|text| if text.is_empty() { "(none)" } else { text });
    format!("{field}: {before} -> {after}")
}

fn clock(event: &v1::Event) -> String {
    date::display(event.timestamp).trim_end_matches(" UTC").to_owned()
}
