//! Parses the JSON cells of all SFTPGo versions: permissions, filters, memberships and mounts.

use anyhow::{Context, Result, bail, ensure};
use flotilla_model::{Permission, rights};
use flotilla_sftpgo::unknown_fields;
use serde_json::{Map, Value, json};

use crate::intake::is_listed;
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

/// Parses a user's groups: SFTPGo's JSON, or names of which the first is the primary group.
pub(crate) fn memberships(text: &str) -> Result<Value> {
    if !super::is_set(text) {
        return Ok(Value::Null);
    }
    if let Ok(list) = serde_json::from_str::<Vec<Map<String, Value>>>(text) {
        return Ok(list.into_iter().map(|one| pick(&one.into(), &["name", "type"])).collect());
    }
    ensure!(text.parse::<u64>().is_err(), "a number names no group: use --preset sftpgo without a query");
    let names = super::words(text)?.into_iter().enumerate();
    Ok(names.map(|(at, name)| json!({"name": name, "type": if at == 0 { 1 } else { 2 }})).collect())
}

/// Parses the mounts of a user or a group. A dump repeats the whole folder in each, and that copy is dropped.
pub(crate) fn mounts(text: &str, mapping: &Mapping) -> Result<Value> {
    if !super::is_set(text) {
        return Ok(Value::Null);
    }
    let fields = ["quota_size", "quota_files", "name", "virtual_path", "subpath", "read_only"];
    let fields = if mapping.excludes("folder_quotas") { &fields[2..] } else { &fields[..] };
    let mount = |given: &Value| {
        flotilla_sftpgo::check_mount(given)?;
        refuse_unknown(unknown_fields::of_mount(given), mapping)?;
        ensure!(given["name"].is_string(), "a folder has no name: upgrade SFTPGo to version 2 first");
        Ok(pick(given, fields))
    };
    serde_json::from_str::<Vec<Value>>(text).ok().context("not a JSON list")?.iter().map(mount).collect()
}

/// Fails for the first of these unknown fields that the mapping does not call harmless.
pub(crate) fn refuse_unknown<'a>(mut names: impl Iterator<Item = &'a str>, mapping: &Mapping) -> Result<()> {
    if let Some(name) = names.find(|name| !is_listed(&mapping.harmless, name)) {
        bail!("unknown field `{name:.64}`: correct it, or name it in `--harmless` if it restricts nobody");
    }
    Ok(())
}

/// Returns an object with those of the named fields that are not null.
pub(crate) fn pick(given: &Value, names: &[&str]) -> Value {
    names.iter().map(|name| (*name, given[name].clone())).filter(|(_, value)| !value.is_null()).collect()
}

/// Returns the items of a list. Null has none.
pub(crate) fn entries(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns a value of a dump as SFTPGo's database holds it.
pub(crate) fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

pub(crate) fn object(text: &str) -> Result<Map<String, Value>> {
    if matches!(text, "" | "null") { Ok(Map::new()) } else { serde_json::from_str(text).context("not a JSON object") }
}
