//! Prints a command's output as a table, JSON or YAML.

pub(crate) mod terminal;

use std::io::Write;
use std::process::ExitCode;

use clap::ValueEnum;
use flotilla_api::human::value::cell;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr;

use super::yaml;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    #[default]
    Table,
    Json,
    Yaml,
}

/// A command's result: data for stdout and notes for stderr.
#[derive(Debug)]
pub struct Output {
    pub(super) data: Data,
    pub(super) notes: Vec<String>,
}

#[derive(Debug)]
pub(super) enum Data {
    None,
    /// A single line of output, such as a newly generated secret.
    Line(String),
    One(Value),
    /// A value with preformatted text for the table format.
    Preformatted(Value, String),
    /// Table columns and rows. JSON and YAML include all fields, not only these columns.
    Many(&'static [&'static str], Vec<Value>),
}

impl Output {
    pub(super) fn one(value: Value) -> Output {
        Output { data: Data::One(value), notes: Vec::new() }
    }
    pub(super) fn many(columns: &'static [&'static str], rows: Vec<Value>) -> Output {
        Output { data: Data::Many(columns, rows), notes: Vec::new() }
    }
    /// Reports a change with its log index, its warnings, and the nodes that have not confirmed it.
    pub(super) fn changed(what: &str, result: Option<v1::ChangeResult>) -> Output {
        let result = result.unwrap_or_default();
        let mut notes = vec![format!("{what} (log index {})", result.log_index)];
        notes.extend(result.changes.iter().map(crate::preview::change_line));
        notes.extend(result.warnings.iter().map(|warning| format!("warning: {warning}")));
        for node in &result.unconfirmed_nodes {
            notes.push(format!(
                "node {node} has not confirmed the end of its sessions: it stops acknowledging their requests \
                 within one lease, 6 s"
            ));
        }
        Output { data: Data::None, notes }
    }
    pub fn line(text: String) -> Output {
        Output { data: Data::Line(text), notes: Vec::new() }
    }
    /// Creates an output that prints the success message `what` to stderr, and nothing to stdout.
    pub(crate) fn done(what: String) -> Output {
        Output { data: Data::None, notes: Some(what).filter(|what| !what.is_empty()).into_iter().collect() }
    }
    pub fn preformatted(value: Value, table: String) -> Output {
        Output { data: Data::Preformatted(value, table), notes: Vec::new() }
    }
    pub(super) fn from_notes(notes: Vec<String>) -> Output {
        Output { data: Data::None, notes }
    }
    pub(super) fn with_note(mut self, note: &str) -> Output {
        self.notes.push(note.to_owned());
        self
    }
    pub(super) fn with_warnings(mut self, warnings: &[String]) -> Output {
        self.notes.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
        self
    }
    pub(super) fn with(self, data: Data) -> Output {
        Output { data, ..self }
    }

    /// Prints the command's messages to stderr and its data to stdout. A broken pipe (`| head`) is not an error.
    pub fn print(self, format: Format) -> ExitCode {
        for note in &self.notes {
            eprintln!("{note}");
        }
        match std::io::stdout().lock().write_all(self.data.text(format).as_bytes()) {
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
                eprintln!("flotilla: stdout: {error}");
                ExitCode::FAILURE
            }
            _ => ExitCode::SUCCESS,
        }
    }
}

impl Data {
    pub(super) fn text(&self, format: Format) -> String {
        let value = match self {
            Data::None => return String::new(),
            Data::Line(line) if format == Format::Table => return format!("{line}\n"),
            Data::Line(line) => json!(line),
            Data::One(value) if format == Format::Table => return fields(value),
            Data::Preformatted(_, table) if format == Format::Table => return table.clone(),
            Data::One(value) | Data::Preformatted(value, _) => value.clone(),
            Data::Many(columns, rows) if format == Format::Table => return table(columns, rows),
            Data::Many(_, rows) => Value::Array(rows.clone()),
        };
        match format {
            Format::Yaml => yaml::text(&value),
            Format::Json | Format::Table => format!("{value:#}\n"),
        }
    }
}

/// Formats one line per field. Nested fields get dotted names.
fn fields(value: &Value) -> String {
    let mut lines = Vec::new();
    flatten(String::new(), value, &mut lines);
    let width = lines.iter().map(|(name, _)| name.width()).max().unwrap_or(0);
    lines.iter().map(|(name, text)| format!("{}  {text}\n", pad(name, width))).collect()
}

fn flatten(name: String, value: &Value, lines: &mut Vec<(String, String)>) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (inner, value) in fields {
                flatten(if name.is_empty() { inner.clone() } else { format!("{name}.{inner}") }, value, lines);
            }
        }
        _ => {
            let text = cell(&name, value);
            lines.push((cell("", &Value::String(name)), text));
        }
    }
}

pub(super) fn table(columns: &[&str], rows: &[Value]) -> String {
    let cells = |row: &Value| Vec::from_iter(columns.iter().map(|column| cell(column, &row[*column])));
    if let Some(width) = terminal::width() {
        return terminal::table(columns, rows.iter().map(cells).collect(), width);
    }
    let head: Vec<String> = columns.iter().map(|column| column.to_uppercase()).collect();
    let lines: Vec<Vec<String>> = std::iter::once(head).chain(rows.iter().map(cells)).collect();
    let width = |column: usize| lines.iter().map(|line| line[column].width()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    let line = |cells: &Vec<String>| {
        let padded = cells.iter().zip(&widths).map(|(cell, width)| pad(cell, *width));
        format!("{}\n", padded.collect::<Vec<_>>().join("  ").trim_end())
    };
    lines.iter().map(line).collect()
}

/// Pads a text to `width` terminal columns. A CJK character takes two columns, and a combining accent takes none.
fn pad(text: &str, width: usize) -> String {
    text.to_owned() + &" ".repeat(width.saturating_sub(text.width()))
}

/// Returns a message as REST serves it.
pub(crate) fn to_json(message: impl serde::Serialize) -> Value {
    serde_json::json!(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_with_wide_and_combining_characters() {
        let rows = ["東京都", "e\u{301}"].map(|name| json!({"name": name, "n": 1}));
        assert_eq!(table(&["name", "n"], &rows), "NAME    N\n東京都  1\ne\u{301}       1\n");
    }
}
