//! Public keys in cells, files and folders. A key that cannot be used is left behind with a note: that locks out, and never lets in.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use flotilla_auth::key::file::{self, NoKeys};
use flotilla_auth::{PublicKey, text};

/// Notes on one user's keys.
const MOST_NOTES: usize = 8;

/// Texts with any number of keys each.
pub(crate) fn of_cell(text: &str) -> Result<Vec<String>> {
    // A damaged block of RFC 4716 must not take the next one with it.
    let blocks = || text.split_inclusive("---- END SSH2 PUBLIC KEY ----").map(Into::into).collect();
    Ok(super::items(text)?.unwrap_or_else(blocks))
}

/// The same of a file, or of all files in a folder. What is not there has no keys.
pub(crate) fn at(path: &Path) -> Result<Vec<String>> {
    let read = || {
        let files = if path.try_exists()? && path.is_dir() { sorted_entries(path)? } else { vec![path.to_owned()] };
        files.iter().filter(|file| file.is_file()).map(|file| text::read_small(file)).collect::<std::io::Result<_>>()
    };
    read().with_context(|| path.display().to_string())
}

/// A user without a file has no keys. So a folder that is mistyped or not mounted would take everybody's keys away.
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

/// Sorted, since a table gives them in any order and another order is no change.
pub(crate) fn usable(texts: &[String], notes: &mut Vec<String>) -> Vec<String> {
    let checked = |line: String| PublicKey::parse_line(&line).map(|_| line).map_err(NoKeys::from);
    let all = texts.iter().flat_map(|text| match file::read(text) {
        Ok(lines) => lines.into_iter().map(checked).collect(),
        Err(NoKeys::Empty) => Vec::new(),
        Err(error) => vec![Err(error)],
    });
    let mut keys = Vec::new();
    for (number, key) in (1..).zip(all) {
        match key {
            Ok(line) => keys.push(line),
            Err(error) if notes.len() < MOST_NOTES => notes.push(format!("key {number} left behind: {error}")),
            Err(_) => {}
        }
    }
    keys.sort();
    keys.dedup();
    keys
}
