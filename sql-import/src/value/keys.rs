//! Reads public keys from table cells, files and folders. An unusable key is skipped with a warning. Skipping a key can
//! lock a user out, but never grants access.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use flotilla_auth::key::file::{self, KeyFileError};
use flotilla_auth::{PublicKey, text};

/// The maximum number of warnings about unusable keys that are reported for one user.
const MAX_NOTES: usize = 8;

/// Splits a table cell of public keys into pieces that are parsed separately: list items or RFC 4716 blocks. A piece
/// may hold several keys.
pub(crate) fn split_cell(text: &str) -> Result<Vec<String>> {
    // A damaged RFC 4716 block must not invalidate the next one.
    let blocks = || text.split_inclusive("---- END SSH2 PUBLIC KEY ----").map(Into::into).collect();
    Ok(super::items(text)?.unwrap_or_else(blocks))
}

/// Returns the content of the public key file at `path`, or of each file in it if `path` is a folder. Returns an empty
/// list if `path` does not exist.
pub(crate) fn read_path(path: &Path) -> Result<Vec<String>> {
    let list = || if path.try_exists()? && path.is_dir() { sorted_entries(path) } else { Ok(vec![path.to_owned()]) };
    let files = list().with_context(|| path.display().to_string())?;

    let read = |file: &PathBuf| text::read_small(file).with_context(|| file.display().to_string());
    files.iter().filter(|file| file.is_file()).map(read).collect()
}

/// Checks that the `--keys` path, up to the component with `%username%`, is a file or a non-empty folder.
///
/// A missing key file means that the user has no keys. Without this check, a mistyped or unmounted folder would remove
/// every user's keys.
pub(crate) fn check_template(template: &str) -> Result<()> {
    let fixed = template
        .split_once("%username%")
        .map_or(template, |(before, _)| &before[..before.rfind('/').map_or(0, |at| at + 1)]);
    let path = Path::new(if fixed.is_empty() { "." } else { fixed });
    let is_there = path.is_file() || path.read_dir().is_ok_and(|mut entries| entries.next().is_some());
    ensure!(is_there, "--keys: {} is missing or empty", path.display());
    Ok(())
}

pub(crate) fn sorted_entries(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut entries = folder.read_dir()?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
    entries.sort();
    Ok(entries)
}

/// Returns the valid public keys in `texts`, and adds warnings about invalid keys to `notes`.
///
/// The keys are sorted, because a database returns them in any order, and a repeated import must not take a new order
/// for a change.
pub(crate) fn usable(texts: &[String], notes: &mut Vec<String>) -> Vec<String> {
    let checked = |line: String| PublicKey::parse_line(&line).map(|_| line).map_err(KeyFileError::from);
    let all = texts.iter().flat_map(|text| match file::read(text) {
        Ok(lines) => lines.into_iter().map(checked).collect(),
        Err(KeyFileError::Empty) => Vec::new(),
        Err(error) => vec![Err(error)],
    });
    let mut keys = Vec::new();
    for (number, key) in (1..).zip(all) {
        match key {
            Ok(line) => keys.push(line),
            Err(error) if notes.len() < MAX_NOTES => notes.push(format!("key {number} left behind: {error}")),
            Err(_) => {}
        }
    }
    keys.sort();
    keys.dedup();
    keys
}
