//! Translates home folders from the source's paths to the nodes' paths.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use anyhow::{Result, ensure};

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
pub(crate) fn has_placeholder(path: &str) -> bool {
    path.contains("%username%") || path.contains("%role%")
}
