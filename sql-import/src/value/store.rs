//! Parses SFTPGo's `filesystem` setting.

use anyhow::{Result, bail, ensure};
use flotilla_sftpgo::unknown_fields;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::sftpgo::{cell, object, pick, refuse_unknown};
use crate::mapping::Mapping;

/// Returns the settings of an object store, or null for a local folder. Any other kind of storage is an error, because
/// its user would have an empty home after the import.
pub(crate) fn read(text: &str, mapping: &Mapping) -> Result<Value> {
    let given = Value::Object(object(text)?);
    refuse_unknown(unknown_fields::of_filesystem(&given), mapping)?;

    let Some(table) = table(&given)? else { return Ok(Value::Null) };
    ensure!(given[table].is_object(), "{table}: not a JSON object");
    let mut store = pick(&given, &["provider", table, "cryptconfig"]);
    if let Some(encryption) = store.get_mut("cryptconfig") {
        *encryption = pick(encryption, &["passphrase"]);
    }
    if let Some(s3) = store.get_mut("s3config") {
        ensure!(!cell(&s3["access_secret"]).starts_with("$aes$"), "its secret is from SFTPGo 1: upgrade SFTPGo first");
        if cell(&s3["access_key"]).is_empty() && cell(&s3["credentials"]).is_empty() {
            ensure!(
                mapping.blank_keys.is_some(),
                "blank keys mean the machine's own role in SFTPGo: `--blank-keys node` grants the nodes' role"
            );
            s3["credentials"] = json!(mapping.blank_keys);
        }
    }
    Ok(store)
}

fn table(filesystem: &Value) -> Result<Option<&'static str>> {
    let place = match filesystem.get("provider").map_or(Some(0), Value::as_u64) {
        Some(0) => return Ok(None),
        Some(1) => return Ok(Some("s3config")),
        Some(100) => return Ok(Some("swiftconfig")),
        Some(101) => return Ok(Some("tahoeconfig")),
        Some(2) => "in Google Cloud Storage",
        Some(3) => "in Azure Blob Storage",
        Some(4) => "encrypted by SFTPGo",
        _ => "on another server",
    };
    bail!("the files are {place}, which is not served")
}

/// Returns a relative path that stands for a store and its key prefix, and reveals no secret.
pub(crate) fn place(filesystem: &Value) -> Option<String> {
    let settings = &filesystem[table(filesystem).ok()??];
    let mut address = ["endpoint", "bucket", "auth_url", "root_cap"].map(|name| cell(&settings[name]));
    address.iter_mut().for_each(|part| part.truncate(part.trim_end_matches('/').len()));
    let digest = Sha256::new_with_prefix(address.join("\n")).chain_update(cell(&settings["username"])).finalize();
    Some(format!("store-{}/{}", hex::encode(&digest[..8]), cell(&settings["key_prefix"]).trim_matches('/')))
}
