//! The JSON representations of the rules that have several parts.

use flotilla_model::{AccessTime, FilePatterns, Mount, Retention};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::ApiError;
use crate::human::rules::{parse_clock, parse_end};
use crate::service::records::omitted::OmittedOfMount;
use crate::service::records::rule_input::folder_name;

/// A mounted folder, identified by name. The folder's own fields, such as `mapped_path`, are ignored.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "MountInput", extend("additionalProperties" = true))]
pub(crate) struct MountBody {
    name: String,
    virtual_path: String,
    /// A positive limit is written to the folder, unless that changes a quota that others share. 0 leaves the folder as
    /// it is. -1 for both limits is accepted only for users without a quota.
    quota_size: Option<i64>,
    quota_files: Option<i64>,
    /// The subfolder that is mounted. A PUT that omits it keeps it.
    subpath: Option<String>,
    /// A PUT that omits it keeps it.
    read_only: Option<bool>,
}

impl MountBody {
    pub(super) fn parse(self) -> Result<Mount, ApiError> {
        Ok(Mount {
            folder: folder_name(&self.name)?,
            virtual_path: self.virtual_path,
            quota_size: self.quota_size.unwrap_or_default(),
            quota_files: self.quota_files.unwrap_or_default(),
            subpath: self.subpath.unwrap_or_default(),
            read_only: self.read_only.unwrap_or_default(),
        })
    }

    pub(super) fn omitted(&self) -> OmittedOfMount {
        OmittedOfMount { subpath: self.subpath.is_none(), read_only: self.read_only.is_none() }
    }
}

/// The file names that a folder and its subfolders allow, as shell patterns. Case is ignored.
#[derive(Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "FilePatterns")]
pub(super) struct PatternsJson {
    path: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    allowed_patterns: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    denied_patterns: Vec<String>,
    /// 1 also hides the denied files.
    #[serde(default, skip_serializing_if = "super::is_unset")]
    #[schemars(range(max = 1))]
    deny_policy: u8,
}

impl PatternsJson {
    pub(super) fn parse(self) -> Result<FilePatterns, ApiError> {
        let hides = flag("filters.file_patterns.deny_policy", self.deny_policy)?;
        Ok(FilePatterns { path: self.path, allowed: self.allowed_patterns, denied: self.denied_patterns, hides })
    }

    pub(super) fn of(rule: &FilePatterns) -> Self {
        let FilePatterns { path, allowed, denied, hides } = rule.clone();
        PatternsJson { path, allowed_patterns: allowed, denied_patterns: denied, deny_policy: hides.into() }
    }
}

/// A weekly period in which a user may be logged in.
#[derive(Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "AccessTime", extend("required" = ["from", "to"]))]
pub(super) struct AccessTimeJson {
    /// 0 is Sunday.
    #[serde(default)]
    #[schemars(range(max = 6))]
    day_of_week: u8,
    /// `HH:MM`.
    from: String,
    /// `HH:MM`. This minute is included.
    to: String,
}

impl AccessTimeJson {
    pub(super) fn parse(self) -> Result<AccessTime, ApiError> {
        let invalid = |why: String| ApiError::field("filters.access_time", why);
        let no_time = |text: &str| invalid(format!("{text:?} is not a time from 00:00 to 23:59"));
        let from_minute = parse_clock(&self.from).ok_or_else(|| no_time(&self.from))?;
        let to_minute = parse_end(&self.to).ok_or_else(|| no_time(&self.to))?;
        if to_minute < from_minute {
            return Err(invalid(format!("{}-{} passes midnight: give a period for each day", self.from, self.to)));
        }
        Ok(AccessTime { day_of_week: self.day_of_week, from_minute, to_minute })
    }

    pub(super) fn of(period: &AccessTime) -> Self {
        let (from, to) = (AccessTime::clock(period.from_minute), AccessTime::clock(period.to_minute));
        AccessTimeJson { day_of_week: period.day_of_week, from, to }
    }
}

/// How long files stay in a folder and its subfolders.
#[derive(Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "RetentionSetting")]
pub(super) struct RetentionJson {
    path: String,
    /// Hours. 0 exempts the folder from the rules above it.
    retention: u32,
    #[serde(default, skip_serializing_if = "super::is_unset")]
    delete_empty_dirs: bool,
}

impl RetentionJson {
    pub(super) fn parse(self) -> Retention {
        Retention { path: self.path, hours: self.retention, delete_empty_dirs: self.delete_empty_dirs }
    }

    pub(super) fn of(rule: &Retention) -> Self {
        RetentionJson { path: rule.path.clone(), retention: rule.hours, delete_empty_dirs: rule.delete_empty_dirs }
    }
}

pub(super) fn flag(field: &str, number: u8) -> Result<bool, ApiError> {
    match number {
        0 | 1 => Ok(number == 1),
        _ => Err(ApiError::field(field, format_args!("{number} is neither 0 nor 1"))),
    }
}
