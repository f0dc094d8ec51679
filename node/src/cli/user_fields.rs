//! Command-line options for a user's fields.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use flotilla_api::human::{date, size};
use flotilla_auth::{key, text};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::failure::CliError;

#[derive(Args, Clone, Debug, Default)]
pub struct UserFields {
    /// Home folder, as an absolute path inside a storage. Default: a folder named after the user in the first storage.
    #[arg(long)]
    home_dir: Option<String>,
    /// JSON file that describes the user's own store on S3, Swift or Tahoe-LAFS.
    #[arg(long, value_name = "FILE", conflicts_with = "home_dir")]
    filesystem_file: Option<PathBuf>,
    /// Maximum number of concurrent sessions in the whole cluster; 0 = unlimited.
    #[arg(long)]
    max_sessions: Option<u32>,
    /// Size quota, in bytes or with a unit: 10MiB; 0 = unlimited.
    #[arg(long, value_parser = size::parse)]
    quota_size: Option<u64>,
    /// Maximum number of files and symlinks; 0 = unlimited.
    #[arg(long)]
    quota_files: Option<u64>,
    /// Permissions in a folder, such as /in=list,upload. Repeat it for each folder, "/" included. Replaces all entries.
    #[arg(long = "permission", value_name = "PATH=PERMISSIONS")]
    permissions: Vec<String>,
    /// File of public keys, one per line as in authorized_keys. Can be repeated. Replaces the current keys.
    #[arg(long = "key-file", value_name = "FILE")]
    key_files: Vec<PathBuf>,
    /// Upload speed of each connection, in KB/s (1,000 bytes) or with a unit: 10MiB; 0 = unlimited.
    #[arg(long, value_parser = size::parse_rate)]
    upload_bandwidth: Option<u64>,
    /// Download speed of each connection, in KB/s (1,000 bytes) or with a unit: 10MiB; 0 = unlimited.
    #[arg(long, value_parser = size::parse_rate)]
    download_bandwidth: Option<u64>,
    /// The account's last valid day (2027-01-31, UTC), its time of expiry ("2027-01-31 18:00"), or "never".
    #[arg(long, value_parser = date::parse, value_name = "DATE")]
    expiration_date: Option<u64>,
    /// Owner of the user's files on the storage; 0 = the service's own user.
    #[arg(long)]
    uid: Option<u32>,
    /// Group of the user's files on the storage; 0 = the service's own group.
    #[arg(long)]
    gid: Option<u32>,
    #[command(flatten)]
    filters: FilterFields,
    /// Email address, for reference only. No mail is sent.
    #[arg(long)]
    email: Option<String>,
    /// Free-text description.
    #[arg(long)]
    description: Option<String>,
    /// Free text for use by other programs.
    #[arg(long)]
    additional_info: Option<String>,
}

#[derive(Args, Clone, Debug, Default)]
struct FilterFields {
    /// Address or network to allow logins from, such as 192.0.2.0/24. Can be repeated. Replaces the current list. ""
    /// allows all.
    #[arg(long)]
    allowed_ip: Vec<String>,
    /// Address or network to deny logins from. Can be repeated. Replaces the current list. "" clears it.
    #[arg(long)]
    denied_ip: Vec<String>,
    /// Login method to deny: password or publickey. Can be repeated. Replaces the current list. "" clears it.
    #[arg(long)]
    denied_login_method: Vec<String>,
    /// Protocol to deny: SSH, FTP or HTTP. Can be repeated. Replaces the current list. "" clears it.
    #[arg(long)]
    denied_protocol: Vec<String>,
    /// Maximum size of an uploaded file, in bytes or with a unit; 0 = unlimited.
    #[arg(long, value_parser = size::parse)]
    max_upload_file_size: Option<u64>,
}

impl UserFields {
    /// Copies the options given on the command line into `user`, and adds their field names to the update mask.
    pub(super) fn apply(self, user: &mut v1::User, mask: &mut Vec<String>) -> Result<(), CliError> {
        let mut set = FieldSetter { mask };
        set.field("home_dir", self.home_dir, &mut user.home_dir);
        set.field("filesystem", self.filesystem_file.as_deref().map(read_text).transpose()?, &mut user.filesystem);
        set.field("max_sessions", self.max_sessions, &mut user.max_sessions);
        set.field("quota_size", self.quota_size, &mut user.quota_size);
        set.field("quota_files", self.quota_files, &mut user.quota_files);
        set.field("upload_bandwidth", self.upload_bandwidth, &mut user.upload_bandwidth);
        set.field("download_bandwidth", self.download_bandwidth, &mut user.download_bandwidth);
        set.field("expiration_date", self.expiration_date, &mut user.expiration_date);
        set.field("uid", self.uid, &mut user.uid);
        set.field("gid", self.gid, &mut user.gid);
        set.field("email", self.email, &mut user.email);
        set.field("description", self.description, &mut user.description);
        set.field("additional_info", self.additional_info, &mut user.additional_info);
        set.field("permissions", permissions(&self.permissions)?, &mut user.permissions);
        set.field("public_keys", keys(&self.key_files)?, &mut user.public_keys);
        if self.filters.is_given() {
            self.filters.apply(user.filters.get_or_insert_default());
            set.mask.push("filters".to_owned());
        }
        Ok(())
    }

    /// Returns whether an option such as `--allowed-ip` changes the user's `filters`. An update replaces all filters at
    /// once, so the caller must then fetch the current ones first.
    pub(super) fn has_filters(&self) -> bool {
        self.filters.is_given()
    }
}

struct FieldSetter<'a> {
    mask: &'a mut Vec<String>,
}

impl FieldSetter<'_> {
    fn field<T>(&mut self, name: &str, given: Option<T>, into: &mut T) {
        if let Some(value) = given {
            *into = value;
            self.mask.push(name.to_owned());
        }
    }
}

impl FilterFields {
    fn is_given(&self) -> bool {
        let lists = [&self.allowed_ip, &self.denied_ip, &self.denied_login_method, &self.denied_protocol];
        lists.iter().any(|list| !list.is_empty()) || self.max_upload_file_size.is_some()
    }

    /// Copies options such as `--allowed-ip` into the user's `filters`. A filter whose option was not given keeps its
    /// value.
    fn apply(self, filters: &mut v1::Filters) {
        let lists = [
            (self.allowed_ip, &mut filters.allowed_ip),
            (self.denied_ip, &mut filters.denied_ip),
            (self.denied_login_method, &mut filters.denied_login_methods),
            (self.denied_protocol, &mut filters.denied_protocols),
        ];
        for (given, list) in lists {
            if !given.is_empty() {
                *list = given.into_iter().filter(|text| !text.is_empty()).collect();
            }
        }
        if let Some(bytes) = self.max_upload_file_size {
            filters.max_upload_file_size = bytes;
        }
    }
}

fn permissions(given: &[String]) -> Result<Option<BTreeMap<String, v1::Permissions>>, CliError> {
    let parse = |text: &String| {
        let (path, names) = text.split_once('=').ok_or_else(|| {
            CliError::usage(format!("--permission {text:?}: not PATH=PERMISSIONS, for example /=list,download"))
        })?;
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
        Ok((path.to_owned(), v1::Permissions { names }))
    };
    if given.is_empty() {
        return Ok(None);
    }
    given.iter().map(parse).collect::<Result<_, _>>().map(Some)
}

fn keys(files: &[PathBuf]) -> Result<Option<Vec<String>>, CliError> {
    if files.is_empty() {
        return Ok(None);
    }
    let mut keys = Vec::new();
    for file in files {
        keys.extend(key_lines(file)?);
    }
    Ok(Some(keys))
}

/// The size limit for a file of keys or settings, which normally has a few kilobytes.
const MAX_INPUT_FILE_BYTES: u64 = 1 << 20;

/// Reads a file's public keys as `authorized_keys` lines.
pub(super) fn key_lines(file: &Path) -> Result<Vec<String>, CliError> {
    key::file::read(&read_text(file)?).map_err(|error| CliError::usage(format!("{}: {error}", file.display())))
}

pub(super) fn read_text(file: &Path) -> Result<String, CliError> {
    let bad = |why: String| CliError::usage(format!("{}: {why}", file.display()));
    let mut bytes = Vec::new();
    let read = std::fs::File::open(file).and_then(|file| file.take(MAX_INPUT_FILE_BYTES + 1).read_to_end(&mut bytes));
    if read.map_err(|error| bad(error.to_string()))? as u64 > MAX_INPUT_FILE_BYTES {
        return Err(bad("longer than 1 MiB: too large for a file of keys or settings".to_owned()));
    }
    Ok(text::decode_commented(&bytes).map_err(|error| bad(error.to_string()))?.to_string())
}

/// Converts a user to JSON, with the REST API's names and units.
pub(super) fn to_json(user: &v1::User) -> Value {
    let permissions: serde_json::Map<String, Value> =
        user.permissions.iter().map(|(path, held)| (path.clone(), json!(held.names))).collect();
    let filters = user.filters.clone().unwrap_or_default();
    json!({
        "username": user.username,
        "status": i32::from(user.status == i32::from(v1::UserStatus::Enabled)),
        "expiration_date": user.expiration_date,
        "has_password": user.has_password,
        "public_keys": user.public_keys,
        "home_dir": user.home_dir,
        "filesystem": serde_json::from_str(&user.filesystem).unwrap_or(json!({"provider": 0})),
        "uid": user.uid,
        "gid": user.gid,
        "max_sessions": user.max_sessions,
        "quota_size": user.quota_size,
        "quota_files": user.quota_files,
        "permissions": permissions,
        "used_quota_size": user.used_quota_size,
        "used_quota_files": user.used_quota_files,
        "upload_bandwidth": user.upload_bandwidth,
        "download_bandwidth": user.download_bandwidth,
        "filters": {
            "allowed_ip": filters.allowed_ip,
            "denied_ip": filters.denied_ip,
            "denied_login_methods": filters.denied_login_methods,
            "denied_protocols": filters.denied_protocols,
            "max_upload_file_size": filters.max_upload_file_size,
        },
        "email": user.email,
        "description": user.description,
        "additional_info": user.additional_info,
        "created_at": user.created_at,
        "updated_at": user.updated_at,
        "last_login": user.last_login,
        "last_upload": user.last_upload,
        "keys_last_used": user.keys_last_used,
        "revision": user.revision,
    })
}
