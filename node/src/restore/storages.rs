//! Keeps a restore from taking a missing storage for an empty one (protocol rule 12.10). It only lists folders.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Result, bail};
use flotilla_model::{Root, State, StorageName};

use crate::config::Config;

/// Returns the storages in which the new cluster must find a file. Fails if a folder has none now, unless `force` is
/// set. Nodes check the other kinds of storages when they start.
pub(super) fn check(config: &Config, saved: &State, force: bool) -> Result<Vec<StorageName>> {
    let roots = saved.accounts().map(|row| &row.root).filter(|root| !root.is_on_own_store());
    let names = BTreeSet::from_iter(roots.map(|root| &root.storage));

    let mut expected = Vec::new();
    for name in names {
        let homes = saved.filled_homes(name);
        if homes.is_empty() {
            continue;
        }

        let folder = config.storage.iter().find(|storage| storage.name == name.as_str() && storage.is_folder());
        if let Some(folder) = folder.filter(|folder| is_empty(&folder.path, &homes)) {
            if force {
                continue;
            }
            bail!(
                "the backup counts files in storage {name}, but none is found in {}: is the share mounted? To begin \
                 with an empty storage, use --force",
                folder.path.display()
            );
        }
        expected.push(name.clone());
    }
    Ok(expected)
}

/// Returns whether all homes are absent or empty. One that cannot be read is left to the node's check.
fn is_empty(storage: &Path, homes: &[&Root]) -> bool {
    homes.iter().all(|home| match std::fs::read_dir(storage.join(home.path())) {
        Ok(entries) => entries.flatten().all(|entry| entry.file_name() == ".flotilla"),
        Err(error) => error.kind() == ErrorKind::NotFound,
    })
}
