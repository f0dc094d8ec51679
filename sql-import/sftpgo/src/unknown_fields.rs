//! Finds unknown fields inside a mount or a `filesystem`. Such a field may be a misspelled restriction.
//!
//! REST ignores them there, because SFTPGo's clients repeat a whole folder in each mount.

use anyhow::{Result, bail};
use serde_json::Value;

use crate::json::{entries, has_content};

/// The fields of a mount and of its folder, in SFTPGo's dumps and in Flotilla's.
const OF_MOUNT: &str = "name virtual_path quota_size quota_files subpath exposed_subpaths read_only id mapped_path \
    description used_quota_size used_quota_files last_quota_update users groups filesystem created_at updated_at \
    revision";
const OF_FILESYSTEM: &str = "provider osconfig s3config gcsconfig azblobconfig cryptconfig sftpconfig httpconfig \
    ftpconfig swiftconfig tahoeconfig";
const OF_ENCRYPTION: &str = "passphrase read_buffer_size write_buffer_size";

/// Returns the unknown fields of a mount that have a value.
pub fn of_mount(mount: &Value) -> impl Iterator<Item = &str> {
    unknown(mount, OF_MOUNT)
}

/// Like [`of_mount`], for a `filesystem`. Each kind of store checks its own settings.
pub fn of_filesystem(filesystem: &Value) -> impl Iterator<Item = &str> {
    unknown(filesystem, OF_FILESYSTEM).chain(unknown(&filesystem["cryptconfig"], OF_ENCRYPTION))
}

/// Refuses a user, a group or a folder with such a field.
pub(crate) fn check(record: &Value) -> Result<()> {
    if let Some(name) = entries(&record["virtual_folders"]).iter().flat_map(of_mount).next() {
        bail!("virtual_folders: unknown field `{name:.64}`");
    }

    let filesystems = [&record["filesystem"], &record["user_settings"]["filesystem"]];
    if let Some(name) = filesystems.into_iter().flat_map(of_filesystem).next() {
        bail!("filesystem: unknown field `{name:.64}`");
    }
    Ok(())
}

fn unknown<'a>(object: &'a Value, known: &'static str) -> impl Iterator<Item = &'a str> {
    let set = object.as_object().into_iter().flatten().filter(|(_, value)| has_content(value));
    set.map(|(name, _)| name.as_str()).filter(move |name| !known.split_whitespace().any(|one| one == *name))
}
