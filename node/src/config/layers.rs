//! Merges the configuration layers and tracks the origin of each value.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use toml::de::{DeTable, DeValue};
use toml::{Spanned, Table, Value};

/// The size limit for a configuration file, which is read into memory.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Where a value was set.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    #[default]
    Default,
    /// The path and line number of the key, in the main configuration file or a file in `conf.d`.
    File(PathBuf, usize),
    Environment(String),
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Default => f.write_str("default"),
            Origin::File(file, line) => write!(f, "{}:{line}", file.display()),
            Origin::Environment(name) => write!(f, "environment {name}"),
            Origin::Flag(text) => write!(f, "flag --set {text}"),
        }
    }
}

/// The settings merged from the main file, `conf.d`, environment variables and flags. `origins` records where each was
/// set, by key path such as `sftp.listen[0].address`.
#[derive(Debug, Default)]
pub struct Layers {
    pub table: Table,
    origins: BTreeMap<String, Origin>,
}

impl Layers {
    /// Merges a file over the current layers.
    pub fn file(&mut self, file: &Path) -> Result<()> {
        let size = std::fs::metadata(file).with_context(|| format!("reading {}", file.display()))?.len();
        ensure!(size <= MAX_FILE_BYTES, "{}: {size} bytes is too large for a configuration file", file.display());
        let bytes = std::fs::read(file).with_context(|| format!("reading {}", file.display()))?;
        let text = flotilla_auth::text::decode(&bytes).with_context(|| format!("reading {}", file.display()))?;
        let spanned = DeTable::parse(&text).map_err(|error| {
            let line = error.span().map_or(1, |span| line_of(&text, span.start));
            anyhow::anyhow!("{}:{line}: not valid TOML: {}", file.display(), error.message())
        })?;
        // Parse again without spans, to get the values.
        let table = text.parse::<Table>().with_context(|| format!("{} is not valid TOML", file.display()))?;
        let mut origins = BTreeMap::new();
        note_table(spanned.get_ref(), "", &mut origins, &|at| Origin::File(file.to_owned(), line_of(&text, at)));
        self.overlay(table, origins);
        Ok(())
    }

    /// Merges one environment variable into the settings. For example, `FLOTILLA_LOG__LEVEL=debug` sets `log.level`.
    pub fn environment(&mut self, name: &str, value: &str) -> Result<()> {
        let path: Vec<String> = name["FLOTILLA_".len()..].split("__").map(str::to_lowercase).collect();
        ensure!(path.len() > 1 && path.iter().all(|part| !part.is_empty()), "{name}: expected FLOTILLA_SECTION__KEY");
        self.set(&path, value, Origin::Environment(name.to_owned()))
    }

    /// Merges the argument of one `--set` flag, such as `log.level=debug`, into the settings.
    pub fn flag(&mut self, text: &str) -> Result<()> {
        let Some((key, value)) = text.split_once('=') else {
            bail!("--set {text}: expected SECTION.KEY=VALUE");
        };
        let path: Vec<String> = key.split('.').map(|part| part.trim().to_owned()).collect();
        ensure!(path.len() > 1 && path.iter().all(|part| !part.is_empty()), "--set {text}: expected SECTION.KEY=VALUE");
        self.set(&path, value, Origin::Flag(text.to_owned()))
    }

    /// Returns where `key` was set. Unlike [`Layers::origin`], does not fall back to the enclosing table.
    pub fn set_at(&self, key: &str) -> Origin {
        self.origins.get(key).cloned().unwrap_or_default()
    }

    pub fn is_set_in(&self, key: &str, file: &Path) -> bool {
        matches!(self.set_at(key), Origin::File(origin, _) if origin == file)
    }

    /// Returns the value given for a key.
    pub fn value(&self, key: &str) -> Option<&Value> {
        let mut steps = steps(key);
        let Some(Step::Key(first)) = steps.next() else { return None };
        steps.try_fold(self.table.get(first)?, |value, step| match step {
            Step::Key(name) => value.get(name),
            Step::Item(number) => value.get(number),
        })
    }

    /// Returns where `key` was set. If it was not set, returns where its nearest enclosing table or list was.
    pub fn origin(&self, key: &str) -> Origin {
        let mut key = key;
        loop {
            if let Some(origin) = self.origins.get(key) {
                return origin.clone();
            }
            match key.rfind(['.', '[']) {
                Some(end) => key = &key[..end],
                None => return Origin::Default,
            }
        }
    }

    /// Sets one key. The value is parsed as TOML if possible, and is a string otherwise.
    fn set(&mut self, path: &[String], value: &str, origin: Origin) -> Result<()> {
        let parsed = format!("value = {value}").parse::<Table>().ok().and_then(|mut table| table.remove("value"));
        let mut value = parsed.unwrap_or_else(|| Value::String(value.to_owned()));
        let mut origins = BTreeMap::new();
        note_value(&value, &path.join("."), &origin, &mut origins);
        for part in path.iter().rev() {
            value = Value::Table(Table::from_iter([(part.clone(), value)]));
        }
        let Value::Table(table) = value else { bail!("{origin}: no key given") };
        self.overlay(table, origins);
        Ok(())
    }

    fn overlay(&mut self, table: Table, origins: BTreeMap<String, Origin>) {
        // Lists and scalars replace the old value. Tables are merged.
        let replaced = |old: &str| {
            origins.keys().any(|new| {
                old.strip_prefix(new.as_str()).is_some_and(|rest| rest.starts_with('['))
                    || old == new
                    || (new.contains('[') && new.starts_with(old))
            })
        };
        self.origins.retain(|old, _| !replaced(old));
        self.origins.extend(origins);
        merge(&mut self.table, table);
    }
}

/// One component of a key path: a table key or a list index.
pub enum Step<'a> {
    Key(&'a str),
    Item(usize),
}

/// Splits a key path such as `sftp.listen[0].address` into its components.
pub fn steps(key: &str) -> impl Iterator<Item = Step<'_>> {
    let parts = key.split(['.', '[']).filter(|part| !part.is_empty());
    parts.map(|part| match part.strip_suffix(']').and_then(|number| number.parse().ok()) {
        Some(number) => Step::Item(number),
        None => Step::Key(part),
    })
}

/// Lists `conf.d/*.toml` in the file's folder, sorted by name.
pub fn conf_d(file: &Path) -> Result<Vec<PathBuf>> {
    let folder = file.parent().unwrap_or(Path::new(".")).join("conf.d");
    if !folder.is_dir() {
        return Ok(Vec::new());
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(&folder).with_context(|| format!("reading {}", folder.display()))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

fn merge(into: &mut Table, from: Table) {
    for (key, value) in from {
        match (into.get_mut(&key), value) {
            (Some(Value::Table(into)), Value::Table(from)) => merge(into, from),
            (_, value) => {
                into.insert(key, value);
            }
        }
    }
}

/// Records the origin of a value and, for a table, of all its keys.
fn note_value(value: &Value, path: &str, origin: &Origin, origins: &mut BTreeMap<String, Origin>) {
    origins.insert(path.to_owned(), origin.clone());
    for (name, inner) in value.as_table().into_iter().flatten() {
        note_value(inner, &format!("{path}.{name}"), origin, origins);
    }
}

fn note_table(
    table: &DeTable<'_>,
    under: &str,
    origins: &mut BTreeMap<String, Origin>,
    place: &dyn Fn(usize) -> Origin,
) {
    for (key, value) in table.iter() {
        let name = key.get_ref();
        let path = if under.is_empty() { name.to_string() } else { format!("{under}.{name}") };
        note(value, &path, key.span().start, origins, place);
    }
}

fn note(
    value: &Spanned<DeValue<'_>>,
    path: &str,
    at: usize,
    origins: &mut BTreeMap<String, Origin>,
    place: &dyn Fn(usize) -> Origin,
) {
    origins.insert(path.to_owned(), place(at));
    match value.get_ref() {
        DeValue::Table(table) => note_table(table, path, origins, place),
        DeValue::Array(items) => {
            for (number, item) in items.iter().enumerate() {
                note(item, &format!("{path}[{number}]"), item.span().start, origins, place);
            }
        }
        _ => {}
    }
}

/// Returns the 1-based line number of a byte offset.
fn line_of(text: &str, at: usize) -> usize {
    text.as_bytes().iter().take(at).filter(|byte| **byte == b'\n').count() + 1
}
