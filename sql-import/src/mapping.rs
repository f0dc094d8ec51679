//! A mapping: which rows are read, which column is which field, and what the values mean. A TOML file, a preset and options each give one.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use clap::ValueEnum;
use serde::{Deserialize, Deserializer, Serialize};

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Mapping {
    /// A table or a view; `schema.table` too.
    pub table: Option<String>,
    pub query: Option<String>,
    /// Of a file that is neither UTF-8 nor UTF-16.
    pub encoding: Option<String>,
    pub date_order: Option<DateOrder>,
    /// A file or a folder with further public keys of `%username%`.
    pub keys: Option<String>,
    /// What the password texts are that do not say it themselves.
    pub password_formats: Vec<PasswordFormat>,
    /// A user whose password cannot be taken over comes without one.
    pub no_password_for_unknown: bool,
    /// Columns with settings that have no effect here. A row with one of them set is refused.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unserved: Vec<String>,
    /// Columns that are known to restrict nobody. The source need not have them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub harmless: Vec<String>,
    /// Fields, `filters.NAME` and columns that are left behind.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// A field that is not named here is looked for under its usual names.
    #[serde(deserialize_with = "columns_or_rules", skip_serializing)]
    pub fields: BTreeMap<String, Rule>,
    /// Folders at the source, and where they are here.
    pub homes: BTreeMap<String, String>,
}

/// Where a field comes from.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rule {
    pub column: Option<String>,
    /// For all rows, or for those whose cell is empty. `%username%` in a home stands for the name.
    pub value: Option<String>,
    /// Of bare numbers.
    pub unit: Option<String>,
    /// The values that mean yes; all others mean no.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub yes: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum PasswordFormat {
    /// A text that can be no hash is the password itself
    Clear,
    /// Every text that contains no known hash is the password itself
    AllClear,
    /// Digests without salt, in hexadecimal digits, base64 or bytes; likewise those below
    Md5,
    Sha1,
    Sha256,
    Sha512,
}

/// Of dates such as 01/02/2027.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum DateOrder {
    Dmy,
    Mdy,
}

impl Mapping {
    pub fn read(file: &Path) -> Result<Mapping> {
        let read = || anyhow::Ok(toml::from_str(&flotilla_auth::text::read_small(file)?)?);
        read().with_context(|| file.display().to_string())
    }

    /// One that stands in this program.
    pub(crate) fn built_in(text: &str) -> Mapping {
        toml::from_str(text).expect("tests read every source")
    }

    /// This mapping, with what it leaves unsaid taken from another.
    pub fn over(self, below: Mapping) -> Mapping {
        let names_rows = self.table.is_some() || self.query.is_some();
        let (table, query) = if names_rows { (self.table, self.query) } else { (below.table, below.query) };
        Mapping {
            table,
            query,
            encoding: self.encoding.or(below.encoding),
            date_order: self.date_order.or(below.date_order),
            keys: self.keys.or(below.keys),
            password_formats: [below.password_formats, self.password_formats].concat(),
            no_password_for_unknown: self.no_password_for_unknown || below.no_password_for_unknown,
            unserved: [below.unserved, self.unserved].concat(),
            harmless: [below.harmless, self.harmless].concat(),
            without: [below.without, self.without].concat(),
            fields: below.fields.into_iter().chain(self.fields).collect(),
            homes: below.homes.into_iter().chain(self.homes).collect(),
        }
    }

    /// Whether a user's field comes from the source, or is left behind on purpose.
    pub fn speaks_of(&self, field: &str) -> bool {
        let feeding = match field {
            "filters" => &["filters", "allowed_ip", "denied_ip"][..],
            "permissions" => &["permissions", "writable", "read_only"],
            "expiration_date" => &["expiration_date", "password_expires"],
            "status" => &["status", "disabled", "shell"],
            _ => &[field],
        };
        let is_said = |name: &&str| self.fields.contains_key(*name) || self.leaves_behind(name);
        feeding.iter().any(is_said) || field == "public_keys" && self.keys.is_some()
    }

    pub(crate) fn leaves_behind(&self, name: &str) -> bool {
        self.without.iter().any(|left| left == name)
    }
}

/// `field = "name"` is short for `field = { column = "name" }`.
fn columns_or_rules<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, Rule>, D::Error> {
    let rule = |(field, said): (String, toml::Value)| match said {
        toml::Value::String(column) => Ok((field, Rule { column: Some(column), ..Rule::default() })),
        rule => match rule.try_into() {
            Ok(rule) => Ok((field, rule)),
            Err(error) => Err(serde::de::Error::custom(format_args!("{field}: {error}"))),
        },
    };
    BTreeMap::deserialize(from)?.into_iter().map(rule).collect()
}
