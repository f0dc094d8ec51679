//! SFTPGo's roles, folders, groups and address list entries. They are few beside the users, so all are in memory.

mod convert;
mod fit;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::mapping::Mapping;
use crate::value::sftpgo::entries;

const MAX_RECORDS: usize = 500_000;

/// The kinds of records. A kind sorts after those that it can refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Role,
    Folder,
    Group,
    IpListEntry,
}

impl Kind {
    pub(crate) const ALL: [Kind; 4] = [Kind::Role, Kind::Folder, Kind::Group, Kind::IpListEntry];

    pub fn word(self) -> &'static str {
        match self {
            Kind::Role => "role",
            Kind::Folder => "folder",
            Kind::Group => "group",
            Kind::IpListEntry => "ip_list_entry",
        }
    }

    /// Returns the name of the dump's section and of the database's table.
    pub(crate) fn table(self) -> &'static str {
        match self {
            Kind::Role => "roles",
            Kind::Folder => "folders",
            Kind::Group => "groups",
            Kind::IpListEntry => "ip_lists",
        }
    }

    /// Returns the fields that the import reads. Only Flotilla's roles have more than a name and a description.
    pub(crate) fn read_fields(self) -> &'static [&'static str] {
        match self {
            Kind::Role => &[
                "name",
                "description",
                "total_quota_size",
                "total_sessions",
                "total_transfer_size",
                "may_grant_portal",
            ],
            Kind::Folder => &["name", "description", "mapped_path", "filesystem", "quota_size", "quota_files"],
            Kind::Group => &["name", "description", "active", "user_settings", "virtual_folders"],
            Kind::IpListEntry => &["ipornet", "type", "mode", "protocols", "description"],
        }
    }

    /// Returns the name by which `--without` leaves the kind out. A user refers to the kind in this field.
    pub fn field(self) -> &'static str {
        match self {
            Kind::Role => "role",
            Kind::Folder => "virtual_folders",
            Kind::Group => "groups",
            Kind::IpListEntry => "ip_lists",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key {
    pub kind: Kind,
    pub name: String,
}

impl Key {
    fn new(kind: Kind, name: &Value) -> Key {
        Key { kind, name: name.as_str().unwrap_or_default().into() }
    }

    /// Returns the records that a user or a group refers to.
    pub fn all_in(json: &Value) -> Vec<Key> {
        let listed = |kind: Kind| entries(&json[kind.field()]).map(move |entry| Key::new(kind, &entry["name"]));
        let role = json.get("role").map(|role| Key::new(Kind::Role, role));
        role.into_iter().chain(listed(Kind::Folder)).chain(listed(Kind::Group)).collect()
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind.word(), self.name)
    }
}

#[derive(Default)]
pub struct Record {
    /// The record in the REST API's format. It may hold secrets.
    pub json: Value,
    pub refusal: Option<String>,
    /// The path of a folder, or of a group's homes, as the survey compares it.
    pub place: Option<String>,
    /// The number of path components between a folder and the imported home around it.
    pub depth_in_home: u32,
    /// What the operator should know about the record.
    pub note: Option<String>,
    /// Its id at the source.
    id: Option<u64>,
}

impl Record {
    pub(crate) fn has_quota(&self) -> bool {
        ["quota_size", "quota_files"].iter().any(|field| self.json[*field].as_u64().is_some_and(|limit| limit > 0))
    }
}

#[derive(Default)]
pub struct Catalog {
    pub records: BTreeMap<Key, Record>,
    /// The kinds for which the source has a section or a table, even an empty one.
    pub(crate) listed: BTreeSet<Kind>,
    pub(crate) event_rules: Vec<Value>,
    pub(crate) event_actions: Vec<Value>,
    /// Whether the source is a dump that Flotilla wrote.
    pub is_own: bool,
    /// Whether only users were read. Their groups and folders must be in the cluster.
    pub(crate) has_only_users: bool,
    /// Whether only listed addresses may use SFTPGo over HTTP.
    pub(crate) has_http_allow_list: bool,
}

impl fmt::Debug for Catalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.records.keys()).finish()
    }
}

impl Catalog {
    /// Returns the kinds that were read, so that an absent record is a deleted one.
    pub fn complete_kinds(&self, mapping: &Mapping) -> Vec<Kind> {
        // Flotilla's dump has an empty section for a kind that was not asked for.
        let is_told = |kind: &Kind| !self.is_own || self.records.keys().any(|key| key.kind == *kind);
        self.listed.iter().copied().filter(|kind| is_told(kind) && !mapping.excludes(kind.field())).collect()
    }

    /// Adds a record in the format of SFTPGo's dumps. `refusal` is a fault that the reader has found in it.
    pub(crate) fn add(&mut self, kind: Kind, given: Value, refusal: Option<String>, mapping: &Mapping) -> Result<()> {
        ensure!(self.records.len() < MAX_RECORDS, "more than {MAX_RECORDS} roles, folders, groups and list entries");
        if mapping.excludes(kind.field()) || given["deleted_at"].as_u64().is_some_and(|at| at > 0) {
            return Ok(());
        }
        let [list, protocols] = ["type", "protocols"].map(|name| given[name].as_i64().unwrap_or_default());
        self.has_http_allow_list |= kind == Kind::IpListEntry && crate::web_access::is_http_allow_list(list, protocols);
        if kind == Kind::IpListEntry && flotilla_model::BanSpec::is_for_other_services(list, protocols) {
            return Ok(());
        }
        let key = convert::key(kind, &given);
        let record = match self.records.contains_key(&key) {
            true => Err(anyhow::anyhow!("name: the source has it twice")),
            false => convert::record(kind, &given, mapping),
        };
        let refused = |error| Record { refusal: Some(format!("{error:#}")), ..Record::default() };
        let record = match (record.unwrap_or_else(refused), refusal) {
            (record, None) => record,
            // The mode still tells whether the source has the range on its safe list.
            (record, refusal) if kind == Kind::IpListEntry => Record { refusal, ..record },
            (_, refusal) => Record { refusal, ..Record::default() },
        };
        self.records.insert(key, Record { id: given["id"].as_u64(), ..record });
        Ok(())
    }
}
