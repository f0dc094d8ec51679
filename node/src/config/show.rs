//! Flattens a configuration into dotted keys, for `config show` and for comparison on reload.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::json;
use toml::{Table, Value};

use super::{Config, LoadedConfig};

/// Returns every key with its value. A list counts as one value.
pub fn flat(config: &Config) -> Result<BTreeMap<String, Value>> {
    let table = Table::try_from(config).context("writing the configuration")?;
    let mut keys = BTreeMap::new();
    flatten(&table, "", &mut keys);
    Ok(keys)
}

fn flatten(table: &Table, under: &str, keys: &mut BTreeMap<String, Value>) {
    for (name, value) in table {
        let bare = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-');
        let name = if bare { name.clone() } else { Value::String(name.clone()).to_string() };
        let path = if under.is_empty() { name } else { format!("{under}.{name}") };
        match value {
            Value::Table(inner) => flatten(inner, &path, keys),
            value => {
                keys.insert(path, value.clone());
            }
        }
    }
}

/// Formats the configuration as valid TOML, with each value's origin in a comment. Secret files are not read.
pub fn as_toml(loaded: &LoadedConfig) -> Result<String> {
    let keys = flat(&loaded.config)?;
    let lines: Vec<(String, String)> =
        keys.iter().map(|(key, value)| (format!("{key} = {value}"), loaded.layers.set_at(key).to_string())).collect();
    let width = lines.iter().map(|(line, _)| line.chars().count()).filter(|width| *width <= 60).max().unwrap_or(0);
    Ok(lines.iter().map(|(line, origin)| format!("{line:width$}  # {origin}\n")).collect())
}

/// Formats the configuration as `[{"key","value","origin"}]`.
pub fn as_json(loaded: &LoadedConfig) -> Result<serde_json::Value> {
    let keys = flat(&loaded.config)?;
    let row = |(key, value): (&String, &Value)| {
        anyhow::Ok(json!({
            "key": key,
            "value": serde_json::to_value(value)?,
            "origin": loaded.layers.set_at(key).to_string(),
        }))
    };
    keys.iter().map(row).collect::<Result<Vec<_>>>().map(serde_json::Value::Array)
}
