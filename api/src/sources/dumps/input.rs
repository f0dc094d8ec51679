//! A dump as it arrives, before its records are validated.

use std::path::Path;

use flotilla_model::{AdminSpec, FolderSpec, GroupSpec, RoleSpec};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::directory_groups::DirectoryGroups;
use crate::error::{ApiError, Code};
use crate::json::body::{FromJsonBody, deserialize_body, parse_body};
use crate::json::shape::JsonRecord;
use crate::json::user::UserBody;

/// The maximum size of a dump that can be loaded, the same as in SFTPGo.
/// A dump of only empty records takes about 80 times its size in memory, which can end the node.
pub const MAX_DUMP_BYTES: usize = 20 << 20;

/// A dump from SFTPGo or Flotilla.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct DumpInput {
    #[schemars(with = "Option<Vec<UserBody>>")]
    pub(super) users: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<<GroupSpec as JsonRecord>::Body>>")]
    pub(super) groups: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<<FolderSpec as JsonRecord>::Body>>")]
    pub(super) folders: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<<AdminSpec as JsonRecord>::Body>>")]
    pub(super) admins: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<<RoleSpec as JsonRecord>::Body>>")]
    pub(super) roles: Option<Vec<Value>>,
    /// Not supported. Must be empty.
    pub(super) api_keys: Option<Vec<Value>>,
    /// Not supported. Must be empty.
    pub(super) shares: Option<Vec<Value>>,
    /// The actions of the event rules.
    pub(super) event_actions: Option<Vec<Value>>,
    /// Retention and monthly resets are taken over. The answer's `notes` name every rule.
    pub(super) event_rules: Option<Vec<Value>>,
    #[schemars(with = "Option<Vec<crate::json::ip_lists::IpListEntryInput>>")]
    pub(super) ip_lists: Option<Vec<Value>>,
    /// Not loaded. The answer's `notes` say so if it holds a setting.
    configs: Value,
    /// The version of SFTPGo's dump format.
    #[schemars(range(max = 17))]
    pub(super) version: Option<u64>,
    /// Present only in dumps written by Flotilla, where it lists the omitted data. Its content is ignored.
    pub(super) left_out: Value,
    /// Ignored.
    hash_unknown_to_sftpgo: Value,
    /// The groups that LDAP or Tahoe gave to each user, and can therefore remove.
    pub(super) directory_groups: Option<DirectoryGroups>,
}

impl DumpInput {
    /// Parses a dump file. Its records are validated when it is loaded.
    pub fn parse(file: &[u8]) -> Result<DumpInput, ApiError> {
        if file.len() > MAX_DUMP_BYTES {
            return Err(ApiError::new(Code::TooLarge, format!("a dump has at most {} MiB", MAX_DUMP_BYTES >> 20)));
        }
        if file.starts_with(b"flotilla-backup ") {
            return Err(ApiError::invalid("this is a backup, not a dump: `flotilla backup restore` takes it"));
        }
        parse_body(file)
    }

    /// Rewrites the homes and mapped paths at or below the folder `from` to the same place below `to`.
    pub(super) fn rewrite_homes(&mut self, from: &str, to: &str) {
        let users = self.users.iter_mut().flatten().filter_map(|user| user.get_mut("home_dir"));
        let groups = self.groups.iter_mut().flatten().filter_map(|group| group.pointer_mut("/user_settings/home_dir"));
        let folders = self.folders.iter_mut().flatten().filter_map(|folder| folder.get_mut("mapped_path"));
        for home in users.chain(groups).chain(folders) {
            if let Some(rest) = home.as_str().and_then(|home| Path::new(home).strip_prefix(from).ok()) {
                *home = Path::new(to).join(rest).to_string_lossy().into();
            }
        }
    }

    /// Refuses the sections whose records cannot be loaded, and returns a note for each one that is skipped. Call it
    /// after `fit`, which takes the event rules.
    pub(super) fn check_sections(&self) -> Result<Vec<String>, ApiError> {
        // The pattern names every section, so that a new one does not compile until it is loaded or named.
        let DumpInput {
            // These are loaded.
            users: _,
            groups: _,
            folders: _,
            admins: _,
            roles: _,
            ip_lists: _,
            directory_groups: _,
            // These only describe the dump.
            version: _,
            left_out: _,
            hash_unknown_to_sftpgo: _,
            // These are not served.
            api_keys,
            shares,
            event_actions,
            event_rules,
            configs,
        } = self;

        let unserved = [
            ("api_keys", api_keys),
            ("shares", shares),
            ("event_actions", event_actions),
            ("event_rules", event_rules),
        ];
        let filled = unserved.into_iter().filter(|(_, rows)| rows.as_ref().is_some_and(|rows| !rows.is_empty()));
        let refused = Vec::from_iter(filled.map(|(section, _)| section));
        if let Some(first) = refused.first() {
            let advice = format!("not served in this version: leave out {}", refused.join(" and "));
            return Err(ApiError::field(*first, advice));
        }

        if flotilla_sftpgo::has_content(configs) {
            return Ok(vec!["the dump's configs are not loaded: each node reads its configuration file".to_owned()]);
        }
        Ok(Vec::new())
    }

    /// Counts the records in the supported sections.
    pub(crate) fn rows(&self) -> usize {
        let sections = [&self.users, &self.groups, &self.folders, &self.admins, &self.roles, &self.ip_lists];
        sections.into_iter().flatten().map(Vec::len).sum()
    }
}

impl FromJsonBody for DumpInput {
    const MAX_BYTES: usize = MAX_DUMP_BYTES;

    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}
