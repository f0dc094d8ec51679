//! The sources from which users are read. Each kind has a submodule that presents it as a table.

pub mod csv;
mod dump;
mod file;
mod key_folder;
mod passwd;
mod sql;
mod tahoe;
mod users_conf;

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use flotilla_model::RecordKind;
use serde_json::Value;

pub use self::sql::Preset;
use crate::columns;
use crate::intake::{Intake, Layout};
use crate::mapping::Mapping;
use crate::row::{Outcome, Row};

pub enum Source {
    Sql { url: String, preset: Option<Preset> },
    File(PathBuf, Format),
}

/// Returns why `loaddata` would refuse one of these fields in a record. The API's parsers lie above this crate.
pub type FieldCheck = fn(RecordKind, Value) -> Result<(), String>;

pub enum Format {
    Csv,
    SftpgoDump(FieldCheck),
    /// A `passwd` file. System accounts below `min_uid` are skipped.
    Passwd {
        shadow: Option<PathBuf>,
        min_uid: u32,
    },
    UsersConf,
    TahoeAccounts,
    KeyFolder,
}

impl Source {
    /// Reads the source and passes each row to `take`. If this fails, the rows passed so far are incomplete, and the
    /// caller must discard them.
    pub async fn read(&self, mapping: Mapping, take: &mut dyn FnMut(Row) -> Result<()>) -> Result<Layout> {
        let mut intake = Intake::new(mapping, take);
        match self {
            Source::Sql { url, preset } => sql::read(url, *preset, None, &mut intake).await?,
            Source::File(path, format) => {
                let read = match format {
                    Format::Csv => csv::read(path, &mut intake),
                    Format::SftpgoDump(check) => dump::read(path, *check, &mut intake),
                    Format::Passwd { shadow, min_uid } => passwd::read(path, shadow.as_deref(), *min_uid, &mut intake),
                    Format::UsersConf => users_conf::read(path, &mut intake),
                    Format::TahoeAccounts => tahoe::read(path, &mut intake),
                    Format::KeyFolder => key_folder::read(path, &mut intake),
                };
                read.with_context(|| path.display().to_string())?;
            }
        }
        Ok(intake.finish())
    }
}
/// Returns a database's row for one user, unless there is none or it is marked as deleted. `is_new` says that the
/// cluster lacks the user.
pub async fn look_up(
    url: &str,
    preset: Option<Preset>,
    mapping: Mapping,
    username: &str,
    is_new: bool,
) -> Result<Option<Row>> {
    let mut found = None;
    let mut take = |row: Row| {
        // A database may ignore case and trailing blanks.
        if row.username == username && !matches!(row.outcome, Outcome::Skipped(_)) {
            ensure!(found.replace(row).is_none(), "several rows have this name");
        }
        Ok(())
    };
    let mut intake = Intake::new(mapping, &mut take);
    sql::read(url, preset, Some(username), &mut intake).await?;

    // A new user has no earlier values to compare with, so each absent column counts.
    intake.layout.lost_columns.extend(columns::absent(&intake.layout.mapping));
    let layout = intake.finish();
    ensure!(layout.questions.is_empty(), "a restriction might be lost: {}", layout.questions.join("; "));

    // A round holds this user back, so a login must not create it either.
    if is_new
        && found.is_some()
        && let Some(column) = layout.unused_values.first()
    {
        bail!("the unused column {:?} may restrict the user: map it, or name it in --harmless", column.name);
    }
    Ok(found)
}
