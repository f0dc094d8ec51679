//! Lays the variables of `sftpgo.env` and `env.d` over SFTPGo's settings, as SFTPGo 2.7 does.
//!
//! `SFTPGO_A__B` sets `a.b`. systemd sets the variables of `sftpgo.env`. SFTPGo then reads the files of `env.d` in the
//! order of their names, and overrides no variable that is set.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use flotilla_auth::text;

use super::env_file::{self, Dialect, Variables};
use crate::translate::settings::Settings;
use crate::translate::{Translation, is_accepted};

const UNIT_FILE: &str = "sftpgo.env";
const FOLDER: &str = "env.d";
const MAX_FILES: usize = 1_000;

/// The name of the variable behind each setting that one has set.
pub struct Origins(BTreeMap<String, String>);

impl Origins {
    /// Names the variable in the remark on its setting, because the operator would search the file in vain.
    pub fn add_to_remarks(&self, out: &mut Translation) {
        for (key, remark) in out.notes.iter_mut().chain(&mut out.restrictions) {
            if let Some(name) = self.0.get(key) {
                *remark += &format!(" (set by {name})");
            }
        }
    }
}

/// `source` is the file that `settings` came from. A place of variables whose loss is `accepted` is not read.
pub fn apply(settings: &mut Settings, source: &Path, accepted: &[String], out: &mut Translation) -> Result<Origins> {
    let mut origins = BTreeMap::new();
    let mut items = BTreeMap::new();

    for (name, value) in read(&settings.folder, accepted, out) {
        let Some(key) = key_of(&name) else {
            out.note(&name, "this variable is not a setting of SFTPGo. Hooks and stores do not get it here");
            continue;
        };
        if key == "config_dir" || key == "config_file" {
            if !names_source(&settings.folder.join(value), source) {
                out.restriction(&name, "SFTPGo may read another configuration. Give that one to --from");
            }
            continue;
        }

        let Some(key) = place(settings, &key, &value, &mut items)? else {
            out.note(&name, "SFTPGo ignores this variable");
            continue;
        };
        settings.set(&key, &value)?;
        origins.insert(key, name);
    }
    Ok(Origins(origins))
}

fn read(folder: &Path, accepted: &[String], out: &mut Translation) -> Variables {
    let mut variables = Variables::new();
    for name in [UNIT_FILE, FOLDER] {
        let path = folder.join(name);
        if path.try_exists().is_ok_and(|exists| !exists) {
            continue;
        }
        if is_accepted(accepted, name) {
            out.restriction(name, "its variables are not read");
            continue;
        }

        let outcome = if name == FOLDER {
            read_folder(&path, &mut variables, out)
        } else {
            read_file(&path, Dialect::Systemd, &mut variables)
        };
        if let Err(error) = outcome {
            out.restriction(name, format!("{error:#}. Correct that, or go on without all variables of {name}"));
        }
    }
    variables
}

fn read_folder(folder: &Path, variables: &mut Variables, out: &mut Translation) -> Result<()> {
    let mut entries = std::fs::read_dir(folder)?.take(MAX_FILES + 1).collect::<Result<Vec<_>, _>>()?;
    ensure!(entries.len() <= MAX_FILES, "it has more than {MAX_FILES} files");
    entries.sort_by_key(std::fs::DirEntry::file_name);

    for entry in entries {
        let name = entry.file_name().to_string_lossy().escape_debug().to_string();
        if entry.file_type()?.is_file() {
            read_file(&entry.path(), Dialect::Gotenv, variables).context(name)?;
        } else {
            out.note(&format!("{FOLDER}/{name}"), "SFTPGo reads no links or folders there");
        }
    }
    Ok(())
}

fn read_file(file: &Path, dialect: Dialect, variables: &mut Variables) -> Result<()> {
    env_file::read(&text::read_small(file)?, dialect, variables)
}

/// Returns the key that a variable sets. SFTPGo looks only for names in capitals.
fn key_of(name: &str) -> Option<String> {
    let rest = name.strip_prefix("SFTPGO_").filter(|rest| *rest == rest.to_ascii_uppercase())?;
    Some(rest.to_ascii_lowercase().replace("__", "."))
}

/// Returns whether `path` is the source's folder, the source, or the YAML file that the source was converted from.
fn names_source(path: &Path, source: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let known = [source.with_file_name("."), source.to_owned(), source.with_extension("")];
    known.iter().any(|known| known.canonicalize().is_ok_and(|known| known == path))
}

/// Returns the key under which SFTPGo stores a variable's value, or `None` if it ignores the variable.
///
/// A position beyond the end of a list adds one item, so gaps close. `items` holds the place of each item so far.
fn place(
    settings: &mut Settings,
    key: &str,
    value: &str,
    items: &mut BTreeMap<String, String>,
) -> Result<Option<String>> {
    let parts = Vec::from_iter(key.split('.'));
    let found = parts.iter().position(|part| part.parse::<usize>().is_ok());
    let Some(at) = found.filter(|at| at + 1 < parts.len()) else { return Ok(Some(key.to_owned())) };
    // SFTPGo looks for the positions 0 to 9.
    if parts[at].len() > 1 {
        return Ok(None);
    }

    let list = parts[..at].join(".");
    let written = parts[..=at].join(".");
    let field = parts[at + 1..].join(".");
    // An empty number or flag leaves the file's value in force.
    if value.trim().is_empty() && settings.is_number_or_flag(key) {
        return Ok(None);
    }

    if !items.contains_key(&written) {
        // A file without the list has SFTPGo's one default listener.
        if list.ends_with(".bindings") && !settings.has(&list) && !settings.has_section(&list) {
            add_item(settings, &list)?;
        }
        let item = if settings.has_section(&written) { written.clone() } else { add_item(settings, &list)? };
        items.insert(written.clone(), item);
    }
    Ok(Some(format!("{}.{field}", items[&written])))
}

/// Adds an item to a list, and returns its key. A listener gets the defaults that a later one in the file lacks.
fn add_item(settings: &mut Settings, list: &str) -> Result<String> {
    let item = format!("{list}.{}", settings.items(list).len());
    let defaults: &[_] = match list {
        "sftpd.bindings" => &[("port", "2022"), ("apply_proxy_config", "true")],
        "ftpd.bindings" => &[("port", "0"), ("apply_proxy_config", "true")],
        "httpd.bindings" => &[("port", "8080")],
        "webdavd.bindings" => &[("port", "0")],
        _ => &[],
    };
    for (field, value) in defaults {
        settings.set(&format!("{item}.{field}"), value)?;
    }
    Ok(item)
}
