//! Warns of a source's unused columns and doubtful passwords. On a terminal, one question covers them all.

use std::cell::RefCell;

use flotilla_api::human::value::sanitize;
use flotilla_sftpgo::quoted;
use flotilla_sql_import::{ColumnValues, Layout};

use crate::confirm::confirm;

/// The doubts of the last round. They lack the counts of values, so a new row repeats no warning about a column.
#[derive(Default)]
pub(super) struct Doubts(RefCell<Vec<String>>);

impl Doubts {
    /// Fails if the operator declines. An import that follows its source never asks, because revocations would wait.
    pub fn raise(&self, layout: &Layout, follows: bool) -> anyhow::Result<()> {
        let mut subjects = layout.doubts.clone();
        for column in &layout.unused_values {
            subjects.push(column.name.clone());
            subjects.extend(column.values.keys().cloned());
        }
        let before = self.0.replace(subjects.clone());
        if subjects.is_empty() || subjects == before {
            return Ok(());
        }

        let mut warnings = Vec::from_iter(layout.doubts.iter().map(|doubt| sanitize(doubt)));
        if !layout.unused_values.is_empty() {
            warnings.push(about_columns(&layout.unused_values));
        }
        let text = warnings.join("\nwarning: ");
        if follows {
            eprintln!("warning: {text}");
            return Ok(());
        }
        confirm(&text)
    }
}

fn about_columns(columns: &[ColumnValues]) -> String {
    // Names are compared without their punctuation, so a comma in one can go.
    let names = Vec::from_iter(columns.iter().map(|column| sanitize(&column.name).replace(',', " ")));

    let mut lines = vec!["these columns are not imported, so users log in whatever they say:".to_owned()];
    lines.extend(columns.iter().map(|column| format!("  {column}")));
    lines.push("Map each that restricts users, with --field or with a line like this in a --map file:".into());
    lines.push(r#"  fields.status = { column = "COLUMN", yes = ["VALUE"] }"#.into());
    lines.push(format!("If none does, `--harmless={}` ends this warning.", quoted(&names.join(","))));
    lines.join("\n")
}
