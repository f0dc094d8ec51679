//! Mappings from a source's columns to user fields. They come from TOML files, presets and command line options.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result};
use clap::ValueEnum;
use flotilla_model::{ByField, UserSpec};
pub use flotilla_sftpgo::GroupOrder;
use serde::{Deserialize, Deserializer, Serialize};

use crate::columns::Columns;

/// The fields that take several columns. Each column can close the account.
pub const REPEATABLE_FIELDS: [&str; 4] = ["status", "disabled", "disabled_until", "deleted"];

/// Selects the rows to read, assigns columns to fields, and defines how their values are interpreted.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Mapping {
    /// The table or view to read, optionally as `schema.table`.
    pub table: Option<String>,
    pub query: Option<String>,
    /// The encoding of a file that is not UTF-8 and has no byte order mark.
    pub encoding: Option<String>,
    pub date_order: Option<DateOrder>,
    /// The file or folder with a user's additional public keys. `%username%` stands for the name.
    pub keys: Option<String>,
    /// The formats to assume for stored passwords that have no identifying prefix such as `$2y$`.
    pub password_formats: Vec<PasswordFormat>,
    /// How the field `password_salt` enters a digest.
    pub salt_order: Option<SaltOrder>,
    /// Whether to import a user without a password if the password cannot be imported.
    pub no_password_for_unknown: bool,
    pub blank_keys: Option<BlankKeys>,
    /// The URL of the Tahoe-LAFS gateway on which an account file's root capabilities are opened.
    pub gateway: Option<String>,
    /// The order in which SFTPGo's database returns a member's groups.
    pub group_order: Option<GroupOrder>,
    /// The `ftp_ascii` of the users that the import creates: what the old server did in ASCII mode.
    pub ftp_ascii: Option<String>,
    /// The event rules of SFTPGo whose loss the operator accepts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignore_event_rules: Vec<String>,
    /// Whether users who are here already get retention and monthly resets from SFTPGo's event rules.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub event_rules_for_existing: bool,
    /// Whether SFTPGo's users get the portal in place of its web client.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub web_access: bool,
    /// The source columns that hold settings which Flotilla does not support. A row is refused if it uses such a
    /// setting.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unserved: Vec<String>,
    /// The columns that may be ignored without asking the operator, because they do not restrict users. Listing a
    /// column that the source lacks is not an error.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub harmless: Vec<String>,
    /// The fields whose cells must not be empty. The old server may have kept such a row's user out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub required: Vec<String>,
    /// The names of the user fields, single filters (`filters.NAME`) and source columns to leave out of the import.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// The column or constant that supplies each user field, by field name. For a field not listed here, the column is
    /// guessed by name.
    #[serde(deserialize_with = "columns_or_rules", skip_serializing)]
    pub fields: BTreeMap<String, Rule>,
    /// Path prefixes to replace in home folders, from the path on the old server to the path on Flotilla's nodes.
    pub homes: BTreeMap<String, String>,
    /// The columns of the source's last round, as the cluster has recorded them.
    #[serde(skip)]
    pub earlier_columns: Columns,
}

/// Defines how an import fills one user field: from a source column, or with a constant.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rule {
    pub column: Option<String>,
    /// Further columns for one of [`REPEATABLE_FIELDS`]. They share the rest of this rule.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub more_columns: Vec<String>,
    /// A constant for the field, used if no column is mapped or the row's cell is empty. In a home path, `%username%`
    /// is replaced by the user name.
    pub value: Option<String>,
    /// The unit, such as `MiB` or `days`, to assume for cells that hold only a number.
    pub unit: Option<String>,
    /// The cell values that mean true in a boolean column. If any are listed, all other values mean false.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub yes: Vec<String>,
}

impl Rule {
    pub fn columns(&self) -> impl Iterator<Item = &String> {
        self.column.iter().chain(&self.more_columns)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum PasswordFormat {
    /// A value that cannot be a hash is a clear-text password
    Clear,
    /// Every value that contains no known hash is a clear-text password
    AllClear,
    /// 13 characters are a DES hash, as from MySQL's ENCRYPT(). Only eight characters of the password count
    Des,
    /// Digests in hexadecimal, base64 or raw bytes; likewise the formats below
    Md5,
    Sha1,
    Sha256,
    Sha512,
}

/// What the old server hashed, if the salt has its own column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum SaltOrder {
    /// The salt, then the password
    SaltPassword,
    /// The password, then the salt
    PasswordSalt,
    /// The password, then the salt in uppercase hexadecimal
    Guacamole,
}

/// What a store without keys uses instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum BlankKeys {
    /// The cloud identity of each node
    Node,
    /// No identity
    Anonymous,
}

/// The order of day and month in dates such as 01/02/2027.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum DateOrder {
    Dmy,
    Mdy,
}

impl Mapping {
    /// Returns the directory that checks all users, or an empty text.
    pub fn directory(&self) -> &str {
        self.fields.get("checked_by").and_then(|rule| rule.value.as_deref()).unwrap_or_default()
    }

    pub fn read(file: &Path) -> Result<Mapping> {
        let read = || anyhow::Ok(toml::from_str(&flotilla_auth::text::read_small(file)?)?);
        read().with_context(|| file.display().to_string())
    }

    /// Parses a mapping that is compiled into this program.
    pub(crate) fn built_in(text: &str) -> Mapping {
        toml::from_str(text).expect("tests read every source")
    }

    /// Merges two mappings. The settings of `self` take precedence, and lists are joined.
    pub fn with_defaults(self, defaults: Mapping) -> Mapping {
        let names_rows = self.table.is_some() || self.query.is_some();
        let (table, query) = if names_rows { (self.table, self.query) } else { (defaults.table, defaults.query) };
        Mapping {
            table,
            query,
            encoding: self.encoding.or(defaults.encoding),
            date_order: self.date_order.or(defaults.date_order),
            salt_order: self.salt_order.or(defaults.salt_order),
            web_access: self.web_access || defaults.web_access,
            keys: self.keys.or(defaults.keys),
            blank_keys: self.blank_keys.or(defaults.blank_keys),
            gateway: self.gateway.or(defaults.gateway),
            group_order: self.group_order.or(defaults.group_order),
            ftp_ascii: self.ftp_ascii.or(defaults.ftp_ascii),
            ignore_event_rules: [defaults.ignore_event_rules, self.ignore_event_rules].concat(),
            event_rules_for_existing: self.event_rules_for_existing || defaults.event_rules_for_existing,
            password_formats: [defaults.password_formats, self.password_formats].concat(),
            no_password_for_unknown: self.no_password_for_unknown || defaults.no_password_for_unknown,
            unserved: [defaults.unserved, self.unserved].concat(),
            harmless: [defaults.harmless, self.harmless].concat(),
            required: [defaults.required, self.required].concat(),
            without: [defaults.without, self.without].concat(),
            fields: defaults.fields.into_iter().chain(self.fields).collect(),
            homes: defaults.homes.into_iter().chain(self.homes).collect(),
            earlier_columns: self.earlier_columns,
        }
    }

    /// Returns whether this mapping either supplies the user field `field` or explicitly excludes it.
    pub fn covers(&self, field: &str) -> bool {
        let is_covered = |name: &&str| self.fields.contains_key(*name) || self.excludes(name);
        feeding(field).iter().any(is_covered) || field == "public_keys" && self.keys.is_some()
    }

    /// Returns the fields of a user that this mapping writes, even if their cells are empty.
    pub fn written_fields(&self) -> BTreeSet<String> {
        let mut written = BTreeSet::new();
        for field in UserSpec::field_names() {
            let also = match field {
                "home_dir" => "filesystem",
                "allowed_ip" | "denied_ip" | "checked_by" => "filters",
                _ => field,
            };

            let has_rule = feeding(field).into_iter().chain([also]).any(|name| self.fields.contains_key(name));
            let has_keys = field == "public_keys" && self.keys.is_some();
            let is_left_out = self.excludes(&format!("filters.{field}")) && !self.fields.contains_key(field);
            if (has_rule || has_keys) && !is_left_out {
                written.insert(field.to_owned());
            }
        }
        written
    }

    pub fn names_column(&self, field: &str) -> bool {
        self.fields.get(field).is_some_and(|rule| rule.column.is_some())
    }

    pub(crate) fn excludes(&self, name: &str) -> bool {
        self.without.iter().any(|left| left == name)
    }
}

/// Returns the fields of a mapping that can supply a user's field.
fn feeding(field: &str) -> Vec<&str> {
    match field {
        "filters" => vec!["filters", "allowed_ip", "denied_ip"],
        "permissions" => vec!["permissions", "writable", "read_only"],
        "expiration_date" => vec!["expiration_date", "password_expires"],
        "status" => vec!["status", "disabled", "disabled_until", "shell"],
        "start_directory" => vec!["filters", "home_dir"],
        "data_transfer" => vec!["upload_data_transfer", "download_data_transfer", "total_data_transfer"],
        _ if crate::fields::FIELDS.iter().any(|known| known.name == field) => vec![field],
        // The other rules are filters.
        _ => vec!["filters"],
    }
}

/// Deserializes the field rules. `field = "name"` is short for `field = { column = "name" }`.
fn columns_or_rules<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, Rule>, D::Error> {
    let rule = |(field, value): (String, toml::Value)| match value {
        toml::Value::String(column) => Ok((field, Rule { column: Some(column), ..Rule::default() })),
        rule => match rule.try_into() {
            Ok(rule) => Ok((field, rule)),
            Err(error) => Err(serde::de::Error::custom(format_args!("{field}: {error}"))),
        },
    };
    BTreeMap::deserialize(from)?.into_iter().map(rule).collect()
}
