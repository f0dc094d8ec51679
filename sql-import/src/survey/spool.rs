//! Buffers rows in an unnamed temporary file. Clear-text passwords and other secrets stay in memory.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Seek};
use std::path::Path;

use anyhow::{Context, Result};

use crate::plan::write_line;
use crate::row::{Outcome, Password, Row};

pub(super) struct Spool {
    file: BufWriter<File>,
    secrets: VecDeque<String>,
}

impl Spool {
    pub fn new(folder: &Path) -> Result<Spool> {
        let file = tempfile::tempfile_in(folder).with_context(|| format!("writing in {}", folder.display()))?;
        Ok(Spool { file: BufWriter::new(file), secrets: VecDeque::new() })
    }

    pub fn push(&mut self, mut row: Row) -> Result<()> {
        self.secrets.extend(secrets(&mut row).into_iter().flatten().map(std::mem::take));
        write_line(&mut self.file, &row).map(drop)
    }

    pub fn into_rows(self) -> Result<impl Iterator<Item = Result<Row>>> {
        let (mut file, mut held) = (self.file.into_inner()?, self.secrets);
        file.rewind()?;
        Ok(BufReader::new(file).lines().map(move |line| {
            let mut row: Row = serde_json::from_str(&line?)?;
            for secret in secrets(&mut row).into_iter().flatten() {
                *secret = held.pop_front().context("a secret was lost")?;
            }
            Ok(row)
        }))
    }
}

fn secrets(row: &mut Row) -> [Option<&mut String>; 2] {
    let Outcome::User(user) = &mut row.outcome else {
        let rights = row.rights.as_mut().filter(|rights| rights.has_secrets).map(|rights| &mut rights.json);
        return [row.credentials.as_mut().map(|credentials| &mut credentials.digests), rights];
    };
    let password = if let Some(Password::Clear(text)) = &mut user.password { Some(text) } else { None };
    [password, user.has_secrets.then_some(&mut user.json)]
}
