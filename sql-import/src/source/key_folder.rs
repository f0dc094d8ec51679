//! Reads users from a folder of public keys. Each user is a key file (`NAME` or `NAME.pub`), or a subfolder with a file
//! such as `.ssh/authorized_keys`.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use anyhow::Result;

use crate::intake::Intake;
use crate::mapping::Mapping;
use crate::row::Outcome;
use crate::value::keys;

const PLACES: [&str; 4] = ["authorized_keys", ".ssh/authorized_keys", ".ssh/authorized_keys2", ".ssh/keys"];

pub(super) fn read(folder: &Path, intake: &mut Intake<'_>) -> Result<()> {
    intake.begin(&["username", "public_keys"], Mapping::default())?;
    for (number, entry) in (1..).zip(keys::sorted_entries(folder)?) {
        let name = entry.file_name().unwrap_or_default().as_bytes();
        let name = name.strip_suffix(b".pub").unwrap_or(name);
        let places = if entry.is_dir() { PLACES.map(|place| entry.join(place)).into() } else { vec![entry.clone()] };
        let left = match places
            .iter()
            .map(|place| keys::read_path(place))
            .collect::<Result<Vec<_>>>()
            .map(|texts| texts.concat())
        {
            _ if name.starts_with(b".") || name.ends_with(b"~") => {
                Outcome::Skipped("a hidden file or an editor's copy".into())
            }
            Err(error) => Outcome::Refused(format!("{error:#}")),
            Ok(texts) if texts.is_empty() => Outcome::Skipped("no file of keys".into()),
            Ok(texts) => {
                intake.row(number, &[name, &serde_json::to_vec(&texts)?])?;
                continue;
            }
        };
        intake.exclude_row(number, &[name, &[]], left)?;
    }
    Ok(())
}
