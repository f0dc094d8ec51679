//! The sources from which users are read. Each kind has a submodule that presents it as a table.

mod csv;
mod dump;
mod file;
mod key_folder;
mod passwd;
mod sql;
mod tahoe;
mod users_conf;

use std::path::PathBuf;

use anyhow::{Context, Result};

pub use self::sql::Preset;
use crate::intake::{Intake, Layout};
use crate::mapping::Mapping;
use crate::row::Row;

pub enum Source {
    Sql { url: String, preset: Option<Preset> },
    File(PathBuf, Format),
}

pub enum Format {
    Csv,
    SftpgoDump,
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
            Source::Sql { url, preset } => sql::read(url, *preset, &mut intake).await?,
            Source::File(path, format) => {
                let read = match format {
                    Format::Csv => csv::read(path, &mut intake),
                    Format::SftpgoDump => dump::read(path, &mut intake),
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
