//! Reads the `users.conf` of SFTP containers such as atmoz/sftp. A line is `name:password[:e][:uid[:gid[:folders]]]`,
//! where `e` marks a hash.

use std::path::Path;

use anyhow::Result;

use super::file;
use crate::intake::{Intake, has_separator};
use crate::mapping::{Mapping, PasswordFormat};
use crate::row::Outcome;

const COLUMNS: [&str; 5] = ["username", "password", "uid", "gid", "folders_to_make"];

pub(super) fn read(path: &Path, intake: &mut Intake<'_>) -> Result<()> {
    intake.begin(&COLUMNS, Mapping { harmless: vec!["folders_to_make".into()], ..Mapping::default() })?;
    for entry in file::entries(path, &intake.layout.mapping)? {
        let (number, line) = entry?;
        let mut cells: Vec<&str> = line.split(':').collect();
        let is_marked = cells.get(2) == Some(&"e");
        if is_marked {
            cells.remove(2);
        }

        // Such a name may go on with a password, and a plan prints names.
        let is_misread = cells[0].contains(char::is_whitespace) || has_separator(cells[0].as_bytes());
        if is_misread {
            cells[0] = "";
        }
        if is_misread || cells.len() > COLUMNS.len() {
            intake.exclude_row(
                number,
                &cells,
                Outcome::Refused("expected name:password[:e][:uid[:gid[:folders]]]".into()),
            )?;
            continue;
        }
        cells.resize(COLUMNS.len(), "");

        // A colon in a password moves the rest of it into these cells, and a refusal would quote them.
        for id in &mut cells[2..4] {
            if !id.trim().is_empty() && id.trim().parse::<f64>().is_err() {
                *id = "…";
            }
        }

        // Each line states whether its password is a hash.
        intake.layout.mapping.password_formats = if is_marked { Vec::new() } else { vec![PasswordFormat::AllClear] };
        intake.row(number, &cells)?;
    }
    intake.layout.mapping.password_formats.clear();
    Ok(())
}
