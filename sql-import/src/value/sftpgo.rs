//! Parses the JSON cells of all SFTPGo versions: permissions, filters and file systems.

use anyhow::{Context, Result, bail, ensure};
use flotilla_model::{Permission, rights};
use serde_json::{Map, Value, json};

use crate::mapping::Mapping;

/// Parses a user's permissions. The cell is either a JSON object that maps paths to permissions, or a single list for
/// the whole home. SFTPGo 0.9 and hand-written tables use the list.
pub(crate) fn permissions(text: &str) -> Result<Value> {
    ensure!(!text.is_empty(), "none are given; use * for all");
    if text.starts_with('{') && text.contains(':') {
        return object(text).map(Value::Object);
    }
    Ok(json!({"/": super::words(&text.to_lowercase())?}))
}

pub(crate) fn make_read_only(permissions: &mut Value) {
    for names in permissions.as_object_mut().into_iter().flat_map(Map::values_mut).filter_map(Value::as_array_mut) {
        let is_held = |wanted: &&str| names.iter().any(|name| name == wanted || name == "*");
        *names = ["list", "download"].into_iter().filter(is_held).map(Value::from).collect();
    }
}

pub(crate) fn allow_changes(permissions: &Value) -> bool {
    let names = permissions.as_object().into_iter().flat_map(Map::values).filter_map(Value::as_array).flatten();
    rights::allow_changes(
        &[(String::new(), names.filter_map(|name| Permission::parse(name.as_str()?)).collect())].into(),
    )
}

/// Parses SFTPGo's `filters` object, and drops the filters that `mapping` excludes. Unsupported filters are kept, so
/// that the node which validates the user can name them in its refusal.
pub(crate) fn filters(text: &str, mapping: &Mapping) -> Result<Option<Map<String, Value>>> {
    let mut filters = object(text)?;
    filters.retain(|name, _| !mapping.excludes(&format!("filters.{name}")));
    Ok(Some(filters).filter(|filters| !filters.is_empty()))
}

/// Fails unless SFTPGo's `filesystem` setting describes an unencrypted local folder. A user whose files are stored any
/// other way would have an empty home after the import.
pub(crate) fn local_only(text: &str) -> Result<()> {
    let place = match object(text)?.get("provider").map_or(Some(0), Value::as_u64) {
        Some(0) => return Ok(()),
        Some(1) => "in S3",
        Some(2) => "in Google Cloud Storage",
        Some(3) => "in Azure Blob Storage",
        Some(4) => "encrypted by SFTPGo",
        _ => "on another server",
    };
    bail!("the files are {place}, and an import takes only folders")
}

fn object(text: &str) -> Result<Map<String, Value>> {
    if matches!(text, "" | "null") { Ok(Map::new()) } else { serde_json::from_str(text).context("not a JSON object") }
}
