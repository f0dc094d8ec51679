//! Converts a row to a user in the REST API's format, or gives the reason for refusing it.

mod access;
mod builder;
mod credentials;
mod rights;

use anyhow::{Context, Result, ensure};
use flotilla_auth::name;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use self::builder::UserBuilder;
use crate::catalog::Key;
use crate::fields::{CellType, Field};
use crate::mapping::{Mapping, Rule};
use crate::value::{self, number};

pub use self::access::Access;
pub use self::credentials::Credentials;
pub use self::rights::Rights;

/// The maximum size of one cell, and of one user's JSON record. It is small enough for several users to fit into one
/// request to a node.
pub(crate) const MAX_USER_BYTES: usize = 256 << 10;

/// The reason for which a row that is marked as deleted is skipped.
pub const DELETED: &str = "deleted at the source";

/// The value of `allowed_ip` that disables a user.
pub(crate) const NOBODY: &str = "nobody";

/// A row of the source, with the result of its conversion.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// The line number in a file, or the position in a table, counted from 1.
    pub number: u64,
    pub username: String,
    pub outcome: Outcome,
    pub access: Access,
    /// What a refused row says about its user's credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
    /// What a refused row says about its user's rights, if they can be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rights: Option<Rights>,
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
    pub(crate) json: String,
    /// Whether the JSON has a store's settings or a secret for one-time codes.
    pub has_secrets: bool,
    /// The user's role, folders and groups.
    pub needs: Vec<Key>,
    /// The place of a home in an object store.
    pub(crate) store: Option<String>,
    /// The places of its own mounts, and of those of its groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) mounts: Vec<MountedPlace>,
    /// Unix milliseconds.
    pub created_at: Option<u64>,
    pub password: Option<Password>,
    /// The home folder. `None` means the cluster's default, or an object store.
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

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct MountedPlace {
    pub path: String,
    /// Whether files of the user, or files for the user alone, lie there.
    pub has_own_files: bool,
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
    /// Returns the home's path, as the survey compares it.
    pub(crate) fn place(&self) -> Option<&str> {
        self.store.as_deref().or(self.home.as_deref())
    }

    pub fn is_disabled(&self) -> bool {
        self.is_disabled
    }

    /// Replaces all fields but the password with those of a JSON object.
    pub fn set_json(&mut self, text: &str) -> Result<()> {
        let mut fields = value::sftpgo::object(text)?;
        fields.remove("password");
        self.json = serde_json::to_string(&fields)?;
        Ok(())
    }

    /// Returns the user as JSON. It includes the password only if that is a hash.
    pub fn json(&self) -> String {
        match &self.password {
            Some(Password::Hash(hash)) => self.json_with_hash(hash),
            _ => self.json.clone(),
        }
    }

    pub fn json_with_hash(&self, hash: &str) -> String {
        format!("{{\"password\":{},{}", json!(hash), &self.json[1..])
    }
}

impl Row {
    pub(crate) fn new(number: u64, name: &[u8], outcome: Outcome) -> Row {
        let typed = String::from_utf8_lossy(name);
        let username = name::username(typed.trim()).map_or_else(|_| typed.chars().take(64).collect(), String::from);
        Row { number, username, outcome, access: Access::Open, credentials: None, rights: None }
    }

    /// Refuses the row, and keeps its credentials and rights for their revocations.
    pub fn refuse(&mut self, why: String) {
        if let Outcome::User(user) = std::mem::replace(&mut self.outcome, Outcome::Refused(why)) {
            self.credentials = Some(Credentials::of(&user));
            self.rights = Some(Rights::of(&user));
        }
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

    /// Returns whether the mapping requires a value that the row lacks.
    fn is_missing(&self, mapping: &Mapping, cells: &[&[u8]]) -> bool {
        // An empty list, such as `[]` or `,`, restricts as little as an empty cell.
        let is_filler = |byte: &u8| byte.is_ascii_whitespace() || b",;[]{}\"'".contains(byte);
        mapping.required.iter().any(|name| name == self.field.name) && self.cell(cells).iter().all(is_filler)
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
        let row = Row::new(number, self.fields[0].cell(cells), outcome);
        let is_refused = matches!(row.outcome, Outcome::Refused(_));
        let credentials = is_refused.then(|| self.credentials(mapping, &row.username, cells));
        let rights = if is_refused { self.rights(mapping, cells) } else { None };
        Row { access: self.access(mapping, cells), credentials, rights, ..row }
    }

    /// Returns the text of the row's size quota, if the mapping defines no unit for the quota column.
    pub fn quota_without_unit<'a>(&self, cells: &[&'a [u8]]) -> Option<&'a str> {
        let bound =
            self.fields.iter().find(|bound| bound.field.read_as == CellType::Size && bound.rule.unit.is_none())?;
        str::from_utf8(cells[bound.at?]).ok().map(str::trim)
    }

    /// Returns the row's allowed addresses, if a column has them.
    pub fn allowed_addresses<'a>(&'a self, cells: &[&'a [u8]]) -> Option<&'a [u8]> {
        let bound = self.fields.iter().find(|bound| bound.field.name == "allowed_ip" && bound.at.is_some())?;
        Some(bound.cell(cells).trim_ascii())
    }

    fn outcome(&self, mapping: &Mapping, cells: &[&[u8]]) -> Result<Outcome> {
        let mut draft = UserBuilder::new(mapping);
        for bound in &self.fields {
            let name = bound.field.name;
            ensure!(
                !bound.is_missing(mapping, cells),
                "{name}: it is empty, and required: fill it, or say what empty means with \
                 `--field {name}=COLUMN --set {name}=VALUE`"
            );

            draft.take(bound, bound.cell(cells)).context(name)?;
            if draft.is_deleted {
                return Ok(Outcome::Skipped(DELETED.into()));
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
