//! Tests of file and cell parsing. `jepsen/tests/it/import` tests databases and whole imports on real servers.

#![allow(clippy::unwrap_used)]

mod cells;
mod files;
mod secrets;

use std::path::Path;

use flotilla_sql_import::row::{Outcome, Password};
use flotilla_sql_import::source::{Format, Source};
use serde_json::{Value, json};

/// Reads an import file and returns one JSON value per row: the user, or the reason why the row was refused or skipped.
/// A clear-text password is added to the user under the key `clear`.
fn rows_at(path: &Path, format: Format, mapping: &str) -> Result<Vec<Value>, String> {
    let mut rows = Vec::new();
    let mut take = |row: flotilla_sql_import::row::Row| {
        rows.push(match row.outcome {
            Outcome::User(user) => {
                let mut shown: Value = serde_json::from_str(&user.json())?;
                shown.as_object_mut().unwrap().retain(|_, value| *value != json!({"/": ["*"]}));
                if let Some(Password::Clear(text)) = user.password {
                    shown["clear"] = text.into();
                }
                shown
            }
            Outcome::Refused(why) | Outcome::Skipped(why) => format!("{} {}: {why}", row.number, row.username).into(),
        });
        Ok(())
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime
        .block_on(Source::File(path.into(), format).read(toml::from_str(mapping).unwrap(), &mut take))
        .map_err(|error| format!("{error:#}"))?;
    Ok(rows)
}

fn file(bytes: impl AsRef<[u8]>) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    file
}

fn rows(bytes: impl AsRef<[u8]>, format: Format, mapping: &str) -> Result<Vec<Value>, String> {
    rows_at(file(bytes).path(), format, mapping)
}
