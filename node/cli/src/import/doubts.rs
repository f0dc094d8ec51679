//! Keeps a source's unused columns from admitting anybody, and warns of doubtful cells and passwords.

use std::cell::RefCell;

use flotilla_api::human::value::sanitize;
use flotilla_sftpgo::quoted;
use flotilla_sql_import::{ColumnValues, Layout};

use super::link::RetryingClient;
use crate::confirm::confirm;
use crate::failure::CliError;

/// The warnings of the last round, which the next one does not repeat.
#[derive(Default)]
pub(super) struct Doubts(RefCell<Vec<String>>);

impl Doubts {
    /// Fails if the operator declines. An import that follows its source never asks, because revocations would wait.
    pub fn raise(&self, layout: &Layout, follows: bool) -> anyhow::Result<()> {
        let before = self.0.replace(layout.doubts.clone());
        if layout.doubts.is_empty() || layout.doubts == before {
            return Ok(());
        }

        let warnings = Vec::from_iter(layout.doubts.iter().map(|doubt| sanitize(doubt)));
        let text = warnings.join("\nwarning: ");
        if follows {
            eprintln!("warning: {text}");
            return Ok(());
        }
        confirm(&text)
    }
}

/// Fails the first plan of a source with unused columns. For a source that has users, returns why new ones must wait.
/// That plan goes on, because its users would otherwise keep what the source has revoked.
pub(super) async fn check_unused_columns(
    link: &mut RetryingClient,
    source: &str,
    layout: &Layout,
) -> Result<Option<String>, CliError> {
    let columns = &layout.unused_values;
    if columns.is_empty() {
        return Ok(None);
    }

    let harmless = harmless_option(columns);
    if link.sources().await?.iter().any(|known| known.name == source && known.users > 0) {
        return Ok(Some(format!("unused columns may restrict users: map them, or pass `{harmless}` if none does")));
    }

    let mut lines = vec!["nothing is planned, because these unused columns may restrict users:".to_owned()];
    lines.extend(columns.iter().map(|column| format!("  {column}")));
    lines.push("Map each that does, with --field or with a line like this in a --map file:".into());
    lines.push(r#"  fields.status = { column = "COLUMN", yes = ["VALUE"] }"#.into());
    lines.push(format!("If none does, pass `{harmless}`."));

    // A warning may say what one of the columns is, such as a salt.
    lines.extend(layout.doubts.iter().map(|doubt| format!("warning: {}", sanitize(doubt))));
    Err(CliError::conflict(lines.join("\n")))
}

fn harmless_option(columns: &[ColumnValues]) -> String {
    // Names are compared without their punctuation, so a comma in one can go.
    let names = Vec::from_iter(columns.iter().map(|column| sanitize(&column.name).replace(',', " ")));
    format!("--harmless={}", quoted(&names.join(",")))
}
