//! Translates home folders from the source's paths to the nodes' paths.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use anyhow::{Result, ensure};

/// A start folder of this length has no name that is too long for a file system.
const MAX_START_BYTES: usize = 256;

/// Converts a home path on the old server to its path on the nodes. `moved` maps old path prefixes to new ones, and the
/// longest matching prefix wins. Its entry for `.` gives the base folder of relative paths.
pub(crate) fn read(text: &str, username: &str, moved: &BTreeMap<String, String>) -> Result<Option<String>> {
    if text.is_empty() {
        return Ok(None);
    }
    // Pure-FTPd and vsftpd confine the user to the part before `/./`.
    let confined = text.find("/./").map_or(text, |at| &text[..=at]);
    let home = Path::new(".").join(confined.replace("%username%", username));
    let below = moved.iter().filter_map(|(from, to)| Some((home.strip_prefix(from).ok()?, to)));
    let nearest = below.min_by_key(|(rest, _)| rest.components().count());
    let home: PathBuf =
        nearest.map_or_else(|| home.clone(), |(rest, to)| Path::new(to).join(rest)).components().collect();
    ensure!(home.is_absolute(), "{text:?} is relative: give the parent folder with --home .=/FOLDER");
    ensure!(!home.components().any(|part| part == Component::ParentDir), "{text:?} contains ..");
    ensure!(home.as_os_str().len() <= 4096, "it is longer than 4096 bytes");
    Ok(Some(home.to_string_lossy().into_owned()))
}

/// Returns the folder after `/./`, in which Pure-FTPd and vsftpd begin a session.
pub(crate) fn start_folder(text: &str, username: &str) -> Result<Option<String>> {
    let Some((_, rest)) = text.split_once("/./") else { return Ok(None) };
    let names = Vec::from_iter(rest.split('/').filter(|name| !matches!(*name, "" | ".")));
    if names.is_empty() {
        return Ok(None);
    }

    let folder = format!("/{}", names.join("/")).replace("%username%", username);
    ensure!(!names.contains(&".."), "it contains ..");
    ensure!(!folder.contains(char::is_control), "it contains a control character");
    ensure!(folder.len() <= MAX_START_BYTES, "it is longer than {MAX_START_BYTES} bytes");
    Ok(Some(folder))
}

pub(crate) fn has_placeholder(path: &str) -> bool {
    path.contains("%username%") || path.contains("%role%")
}
