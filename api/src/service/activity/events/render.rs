//! Renders the lines of an export as JSON Lines or CSV.

use std::collections::BTreeMap;

use flotilla_archive::text::csv_rows;
use serde::Serialize;

use super::search::unknown;
use super::{EventView, ExportScope, MissingEvents};
use crate::error::ApiError;
use crate::human::date;

/// The kinds of the lines that are no events, as [`Marker`] serializes them.
pub(super) const MISSING: &str = "events_missing";
pub(super) const END: &str = "export_end";
/// The first row of a CSV export. A detail without a column of its own goes into `details`.
const COLUMNS: &str =
    "number,time,kind,username,object_type,object_name,target,size,reason,address,actor,changes,details,hash";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExportFormat {
    JsonLines,
    Csv,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Line {
    Event(Box<EventView>),
    Marker(Marker),
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Marker {
    EventsMissing(MissingEvents),
    /// The last line of a complete export, with its count of events. Only JSON Lines has a digest.
    ExportEnd {
        events: u64,
        #[serde(flatten)]
        scope: Box<ExportScope>,
        #[serde(skip_serializing_if = "Option::is_none")]
        digest: Option<String>,
    },
}

impl ExportFormat {
    pub(crate) fn parse(text: &str) -> Result<ExportFormat, ApiError> {
        match text {
            "" | "jsonl" => Ok(ExportFormat::JsonLines),
            "csv" => Ok(ExportFormat::Csv),
            other => Err(unknown("format", other, ["jsonl", "csv"])),
        }
    }

    pub(super) fn header(self) -> Vec<u8> {
        if self == ExportFormat::Csv { format!("{COLUMNS}\n").into() } else { Vec::new() }
    }

    pub(super) fn render(self, lines: impl Iterator<Item = Line>) -> Vec<u8> {
        if self == ExportFormat::JsonLines {
            return lines.map(|line| json(&line) + "\n").collect::<String>().into();
        }
        let row = |mut cells: BTreeMap<_, _>| {
            COLUMNS.split(',').map(|column| cells.remove(column).unwrap_or_default()).collect()
        };
        csv_rows(lines.map(cells).map(row))
    }
}

/// Returns a row's cells by column.
fn cells(line: Line) -> BTreeMap<&'static str, String> {
    match line {
        Line::Event(event) => event_cells(*event),
        Line::Marker(marker) => {
            let kind = if matches!(marker, Marker::EventsMissing(_)) { MISSING } else { END };
            [("kind", kind.to_owned()), ("details", json(&marker))].into()
        }
    }
}

fn event_cells(event: EventView) -> BTreeMap<&'static str, String> {
    let (mut cells, details): (BTreeMap<_, _>, BTreeMap<_, _>) =
        event.details.into_iter().partition(|(name, _)| COLUMNS.split(',').any(|column| column == *name));
    if event.object_type == "user" {
        cells.insert("username", event.object_name.clone());
    }
    cells.entry("address").or_insert_with(|| details.get("remote_address").cloned().unwrap_or(event.source));
    cells.extend((!event.changes.is_empty()).then(|| ("changes", json(&event.changes))));
    cells.extend((!details.is_empty()).then(|| ("details", json(&details))));
    cells.extend([
        ("number", event.number.to_string()),
        ("time", date::rfc3339(event.timestamp)),
        ("kind", event.kind),
        ("object_type", event.object_type.to_owned()),
        ("object_name", event.object_name),
        ("actor", event.actor),
        ("hash", hex::encode(event.hash)),
    ]);
    cells
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings, numbers and maps of strings are JSON")
}
