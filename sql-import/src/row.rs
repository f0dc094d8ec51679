//! Converts a row to a user in the REST API's format, or gives the reason for refusing it.

mod access;

use anyhow::{Context, Result, bail, ensure};
use flotilla_auth::name;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::fields::{CellType, Field};
use crate::mapping::{Mapping, Rule};
use crate::value::{self, date, home, keys, number, password, sftpgo};

pub use self::access::Access;

/// The maximum size of one cell, and of one user's JSON record. It is small enough for several users to fit into one
/// request to a node.
pub(crate) const MAX_USER_BYTES: usize = 256 << 10;

/// A row of the source, with the result of its conversion.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// The line number in a file, or the position in a table, counted from 1.
    pub number: u64,
    pub username: String,
    pub outcome: Outcome,
    pub access: Access,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    User(User),
    Refused(String),
    /// The row is ignored for the given reason, such as a deleted user or a system account. This is not an error.
    Skipped(String),
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct User {
    /// The user's fields as a JSON object, without the password.
    json: String,
    pub password: Option<Password>,
    /// The home folder. `None` means the cluster's default.
    pub home: Option<String>,
    pub(crate) has_quota: bool,
    /// Whether the source gave the size quota as a number without a unit, so that bytes were assumed.
    pub(crate) has_bare_quota: bool,
    pub(crate) writes: bool,
    pub(crate) is_disabled: bool,
    pub(crate) is_expired: bool,
    pub(crate) is_limited: bool,
    /// Notes for the operator, such as values that were not imported.
    pub notes: Vec<String>,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub enum Password {
    Hash(String),
    /// A clear-text password. It is never serialized.
    Clear(#[serde(skip)] String),
}

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Password")
    }
}

impl Password {
    /// Returns a SHA-256 digest for detecting password changes between imports. A password hash and a clear-text
    /// password get different digests even if their text is equal.
    pub fn digest(&self) -> Vec<u8> {
        let (kind, text) = match self {
            Password::Hash(text) => ("hash ", text),
            Password::Clear(text) => ("clear ", text),
        };
        Sha256::new_with_prefix(kind).chain_update(text).finalize().to_vec()
    }
}

impl User {
    /// Returns the user as JSON. It includes the password only if that is a hash.
    pub fn json(&self) -> String {
        match &self.password {
            Some(Password::Hash(hash)) => format!("{{\"password\":{},{}", json!(hash), &self.json[1..]),
            _ => self.json.clone(),
        }
    }
}

impl Row {
    pub(crate) fn new(number: u64, name: &[u8], outcome: Outcome) -> Row {
        let typed = String::from_utf8_lossy(name);
        let username = name::username(typed.trim()).map_or_else(|_| typed.chars().take(64).collect(), String::from);
        Row { number, username, outcome, access: Access::Open }
    }
}

/// A user field with its mapping rule and the index of the source column that supplies it, if any.
pub(crate) struct BoundField {
    pub field: &'static Field,
    pub rule: Rule,
    pub at: Option<usize>,
}

impl BoundField {
    fn cell<'a>(&'a self, cells: &[&'a [u8]]) -> &'a [u8] {
        let own = self.at.map(|at| cells[at]).filter(|cell| !cell.trim_ascii().is_empty());
        own.unwrap_or_else(|| self.rule.value.as_deref().unwrap_or_default().as_bytes())
    }
}

#[derive(Default)]
pub(crate) struct Mapper {
    /// The mapped fields. The user name comes first.
    pub fields: Vec<BoundField>,
    pub unserved: Vec<(String, usize)>,
}

impl Mapper {
    pub fn reads(&self, column: usize) -> bool {
        self.fields.iter().any(|bound| bound.at == Some(column)) || self.unserved.iter().any(|(_, at)| *at == column)
    }

    pub fn row(&self, mapping: &Mapping, number: u64, cells: &[&[u8]]) -> Row {
        let outcome =
            self.outcome(mapping, cells).unwrap_or_else(|error| Outcome::Refused(shortened(format!("{error:#}"))));
        Row { access: self.access(mapping, cells), ..Row::new(number, self.fields[0].cell(cells), outcome) }
    }

    /// Returns the text of the row's size quota, if the mapping defines no unit for the quota column.
    pub fn quota_without_unit<'a>(&self, cells: &[&'a [u8]]) -> Option<&'a str> {
        let bound =
            self.fields.iter().find(|bound| bound.field.read_as == CellType::Size && bound.rule.unit.is_none())?;
        str::from_utf8(cells[bound.at?]).ok().map(str::trim)
    }

    fn outcome(&self, mapping: &Mapping, cells: &[&[u8]]) -> Result<Outcome> {
        let record = json!({"permissions": {"/": ["*"]}});
        let mut draft = UserBuilder {
            mapping,
            name: String::new(),
            record,
            keys: Vec::new(),
            is_deleted: false,
            user: User::default(),
        };
        for bound in &self.fields {
            draft.take(bound, bound.cell(cells)).context(bound.field.name)?;
            if draft.is_deleted {
                return Ok(Outcome::Skipped("deleted at the source".into()));
            }
        }
        let set = self.unserved.iter().filter(|(_, at)| value::is_set(&String::from_utf8_lossy(cells[*at])));
        let set = Vec::from_iter(set.map(|(name, _)| name.as_str())).join(",");
        ensure!(set.is_empty(), "{set}: not served in this version; `--without {set}` brings the user all the same");
        draft.user.has_bare_quota = self.quota_without_unit(cells).and_then(number::bare).is_some();
        draft.finish().map(Outcome::User)
    }
}

/// Truncates the reason for refusing a row to 500 bytes, because the reason may quote a long cell.
fn shortened(mut reason: String) -> String {
    reason.truncate(reason.floor_char_boundary(500));
    reason
}

struct UserBuilder<'a> {
    mapping: &'a Mapping,
    name: String,
    record: Value,
    keys: Vec<String>,
    is_deleted: bool,
    user: User,
}

impl UserBuilder<'_> {
    fn take(&mut self, bound @ BoundField { field, rule, .. }: &BoundField, cell: &[u8]) -> Result<()> {
        ensure!(cell.len() <= MAX_USER_BYTES, "it is longer than 256 KiB");
        let text = || std::str::from_utf8(cell).map(str::trim).ok().context("it is not UTF-8");
        let unit = rule.unit.as_deref();
        match field.read_as {
            CellType::Name => {
                self.name = name::username(text()?).map_err(|error| anyhow::anyhow!(error.reason))?.into()
            }
            CellType::Deleted if rule.yes.is_empty() => self.is_deleted = value::is_set(text()?),
            CellType::Deleted => self.is_deleted = value::is_yes(text()?, &rule.yes)?,
            CellType::Password => self.password(cell)?,
            CellType::Keys => self.keys = keys::split_cell(text()?)?,
            CellType::Home => self.user.home = home::read(text()?, &self.name, &self.mapping.homes)?,
            CellType::Enabled | CellType::Disabled | CellType::Shell => self.disable_if(bound.disables(text()?)?),
            CellType::Date => self.expire_by(date::read(text()?, unit, self.mapping.date_order)?),
            CellType::Count => self.set(field, number::count(text()?)?),
            CellType::Size => self.set(field, number::size(text()?, unit)?),
            CellType::Rate => self.set(field, number::rate(text()?, unit)?),
            CellType::Permissions => self.set(field, sftpgo::permissions(text()?)?),
            CellType::Writable => self.read_only_if(!value::is_yes(text()?, &rule.yes)?),
            CellType::ReadOnly => self.read_only_if(!text()?.is_empty() && value::is_yes(text()?, &rule.yes)?),
            CellType::Filesystem => sftpgo::local_only(text()?)?,
            CellType::Filters => self.set(field, sftpgo::filters(text()?, self.mapping)?),
            CellType::Addresses => self.addresses(field, value::words(text()?)?),
            CellType::Text => self.set(field, text()?),
        }
        Ok(())
    }

    fn set(&mut self, field: &Field, value: impl Into<Value>) {
        let value = value.into();
        if !(value.is_null() || value == 0 || value == "") {
            self.record[field.name] = value;
        }
    }

    fn disable_if(&mut self, is_disabled: bool) {
        if is_disabled {
            self.user.is_disabled = true;
            self.record["status"] = 0.into();
        }
    }

    /// Sets the user's expiry to `ms`, unless the user already expires sooner. 0 means never and is ignored.
    fn expire_by(&mut self, ms: u64) {
        if ms != 0 && self.record["expiration_date"].as_u64().is_none_or(|other| ms < other) {
            self.user.is_expired = date::has_passed(ms);
            self.record["expiration_date"] = ms.into();
        }
    }

    fn read_only_if(&mut self, is_read_only: bool) {
        if is_read_only {
            sftpgo::make_read_only(&mut self.record["permissions"]);
        }
    }

    fn addresses(&mut self, field: &Field, networks: Vec<String>) {
        let allows_all = field.name == "allowed_ip" && networks == ["*"];
        if !networks.is_empty() && !allows_all {
            self.record["filters"][field.name] = networks.into();
        }
    }

    fn password(&mut self, cell: &[u8]) -> Result<()> {
        match password::read(cell, &self.mapping.password_formats) {
            Ok(password) => self.user.password = password,
            Err(why) if self.mapping.no_password_for_unknown => {
                self.user.notes.push(format!("password left behind: {why}"))
            }
            Err(why) => bail!("{why} (--no-password-for-unknown brings the user without it)"),
        }
        Ok(())
    }

    fn finish(self) -> Result<User> {
        let UserBuilder { mapping, name, mut record, mut keys, mut user, .. } = self;
        if let Some(template) = &mapping.keys {
            keys.extend(keys::read_path(template.replace("%username%", &name).as_ref())?);
        }
        let keys = keys::usable(&keys, &mut user.notes);
        if !keys.is_empty() {
            record["public_keys"] = keys.into();
        } else if user.password.is_none() {
            user.notes.push("cannot log in: neither password nor key".into());
        }
        if let Some(home) = &user.home {
            record["home_dir"] = home.as_str().into();
        }
        record["username"] = name.into();
        let json = record.to_string();
        ensure!(json.len() <= MAX_USER_BYTES, "the user is longer than 256 KiB");
        let has_quota = record.get("quota_size").or(record.get("quota_files")).is_some();
        user.is_limited = has_quota
            || ["max_sessions", "upload_bandwidth", "download_bandwidth"]
                .iter()
                .any(|field| record.get(field).is_some());
        Ok(User { json, has_quota, writes: sftpgo::allow_changes(&record["permissions"]), ..user })
    }
}
