//! Command-line options for a user's fields.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use flotilla_api::human::date;
use flotilla_auth::{key, text};
use flotilla_proto::admin::v1;

use super::failure::CliError;
use super::shared_fields::{FieldSetter, SharedFields};

#[derive(Args, Clone, Debug, Default)]
pub struct UserFields {
    #[command(flatten)]
    shared: SharedFields,
    /// File of public keys, one per line as in authorized_keys. Can be repeated. Replaces the current keys.
    #[arg(long = "key-file", value_name = "FILE")]
    key_files: Vec<PathBuf>,
    /// The user's last valid day (2027-01-31, UTC), its time of expiry ("2027-01-31 18:00"), or "never".
    #[arg(long, value_parser = date::parse, value_name = "DATE")]
    expiration_date: Option<u64>,
    /// Owner of the user's files on the storage; 0 = the service's own user.
    #[arg(long)]
    uid: Option<u32>,
    /// Group of the user's files on the storage; 0 = the service's own group.
    #[arg(long)]
    gid: Option<u32>,
    /// Group that gives the user its home, limits, rules and folders. "" removes it.
    #[arg(long, value_name = "GROUP")]
    primary_group: Option<String>,
    /// Secondary group, which adds folders and rules. Can be repeated. Replaces the current list. "" clears it.
    #[arg(long)]
    group: Vec<String>,
    /// Role whose admins manage the user. "" removes it.
    #[arg(long)]
    role: Option<String>,
    /// Directory that checks the user's logins. "" removes it.
    #[arg(long, value_name = "DIRECTORY")]
    checked_by: Option<String>,
    /// Email address. An automation with `--mail user` sends to it.
    #[arg(long)]
    email: Option<String>,
    /// Free-text description.
    #[arg(long)]
    description: Option<String>,
    /// Free text for use by other programs.
    #[arg(long)]
    additional_info: Option<String>,
}

/// The types of group memberships.
const PRIMARY: u32 = 1;
const SECONDARY: u32 = 2;

impl UserFields {
    /// Copies the options given on the command line into `user`, and adds their field names to the update mask.
    pub(super) fn apply(self, user: &mut v1::User, mask: &mut Vec<String>) -> Result<(), CliError> {
        self.shared.apply(user, mask)?;
        let mut set = FieldSetter { mask };
        set.field("expiration_date", self.expiration_date, &mut user.expiration_date);
        set.field("uid", self.uid, &mut user.uid);
        set.field("gid", self.gid, &mut user.gid);
        set.field("email", self.email, &mut user.email);
        set.field("description", self.description, &mut user.description);
        set.field("additional_info", self.additional_info, &mut user.additional_info);
        set.field("public_keys", keys(&self.key_files)?, &mut user.public_keys);
        set.field("role", self.role, &mut user.role);
        if self.checked_by.is_some() {
            set.field("rules.checked_by", self.checked_by, &mut user.rules.get_or_insert_default().checked_by);
        }
        if self.primary_group.is_some() || !self.group.is_empty() {
            replace_groups(&mut user.groups, PRIMARY, self.primary_group.as_slice());
            replace_groups(&mut user.groups, SECONDARY, &self.group);
            set.mask.push("groups".to_owned());
        }
        Ok(())
    }

    /// Returns whether an option changes only a part of a field. The caller must then fetch the current user first.
    pub(super) fn needs_current(&self) -> bool {
        self.shared.needs_current() || self.primary_group.is_some() || !self.group.is_empty()
    }
}

/// Replaces the memberships of one type, if its option was given.
fn replace_groups(groups: &mut Vec<v1::GroupMembership>, r#type: u32, names: &[String]) {
    if !names.is_empty() {
        groups.retain(|one| one.r#type != r#type && !names.contains(&one.name));
        let named = names.iter().filter(|name| !name.is_empty());
        groups.extend(named.map(|name| v1::GroupMembership { name: name.clone(), r#type }));
    }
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
    Ok(text::decode(&bytes).map_err(|error| bad(error.to_string()))?.to_string())
}
