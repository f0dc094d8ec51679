//! Converts SFTPGo's roles, folders, groups and address list entries to the REST API's format.

use anyhow::{Context, Result, ensure};
use flotilla_model::BanSpec;
use serde_json::{Value, json};

use super::{Key, Kind, Record};
use crate::mapping::Mapping;
use crate::row::MAX_USER_BYTES;
use crate::value::sftpgo::{self, cell, pick};
use crate::value::{home, store};

pub(super) fn key(kind: Kind, given: &Value) -> Key {
    match kind {
        Kind::IpListEntry if given["type"] == BanSpec::SFTPGO_TYPE => Key::new(kind, &given["ipornet"]),
        Kind::IpListEntry => Key { kind, name: format!("{} (type {})", cell(&given["ipornet"]), given["type"]) },
        Kind::Role | Kind::Folder | Kind::Group => Key::new(kind, &given["name"]),
    }
}

pub(super) fn record(kind: Kind, given: &Value, mapping: &Mapping) -> Result<Record> {
    let (json, place) = match kind {
        Kind::Role | Kind::IpListEntry => (pick(given, kind.read_fields()), None),
        Kind::Folder => folder(given, mapping)?,
        Kind::Group => group(given, mapping)?,
    };
    ensure!(json.to_string().len() <= MAX_USER_BYTES, "it is longer than 256 KiB");
    Ok(Record { json, place, ..Record::default() })
}

fn folder(given: &Value, mapping: &Mapping) -> Result<(Value, Option<String>)> {
    let mut json = pick(given, Kind::Folder.read_fields());
    let place = locate(&mut json, "mapped_path", mapping)?;
    Ok((json, place))
}

fn group(given: &Value, mapping: &Mapping) -> Result<(Value, Option<String>)> {
    ensure!(given["active"] != false, "active: its settings have no effect at the source");
    let mut settings = sftpgo::object(&cell(&given["user_settings"])).context("user_settings")?;
    settings.retain(|name, _| !mapping.excludes(name));
    let mut settings = Value::Object(settings);
    settings["filters"] = json!(sftpgo::filters(&cell(&settings["filters"]), mapping).context("filters")?);
    let place = locate(&mut settings, "home_dir", mapping)?;
    let mut json = pick(given, &["name", "description"]);
    json["user_settings"] = settings;
    if !mapping.excludes("virtual_folders") {
        json["virtual_folders"] =
            sftpgo::mounts(&cell(&given["virtual_folders"]), mapping).context("virtual_folders")?;
    }
    Ok((json, place))
}

/// Translates the store in `json`, or else the path in its `field`. Returns the place of the files.
fn locate(json: &mut Value, field: &'static str, mapping: &Mapping) -> Result<Option<String>> {
    let path = cell(&json[field].take());
    json["filesystem"] = store::read(&cell(&json["filesystem"]), mapping).context("filesystem")?;
    if let Some(place) = store::place(&json["filesystem"]) {
        return Ok(Some(place));
    }
    let path = home::read(&path, "%username%", &mapping.homes).context(field)?;
    json[field] = json!(path);
    Ok(path)
}
