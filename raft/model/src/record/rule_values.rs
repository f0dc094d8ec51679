//! The values of the rules that have several parts.

use serde::{Deserialize, Serialize};

use super::change::{JsonText, object};

/// The file names that a folder and its subfolders allow, as lower-case shell patterns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePatterns {
    pub path: String,
    pub allowed: Vec<String>,
    pub denied: Vec<String>,
    /// Whether denied files are also hidden. This is SFTPGo's `deny_policy` 1.
    pub hides: bool,
}

/// A weekly period in which a user may be logged in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessTime {
    /// 0 is Sunday.
    pub day_of_week: u8,
    /// Minutes since midnight.
    pub from_minute: u16,
    /// The last minute of the period, which is included.
    pub to_minute: u16,
}

impl AccessTime {
    /// The names of the days, by `day_of_week`.
    pub const DAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

    /// Returns the day's short name, such as `mon`.
    pub fn short_day(&self) -> String {
        Self::DAYS[usize::from(self.day_of_week % 7)][..3].to_ascii_lowercase()
    }

    /// Formats minutes since midnight as `HH:MM`.
    pub fn clock(minute: u16) -> String {
        format!("{:02}:{:02}", minute / 60, minute % 60)
    }
}

/// The bytes that a user may transfer until the counters are reset. 0 means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferQuota {
    pub upload_bytes: u64,
    pub download_bytes: u64,
    pub total_bytes: u64,
    /// Whether the counters are reset at the start of each month, in UTC.
    pub monthly: bool,
}

impl TransferQuota {
    pub fn is_limited(&self) -> bool {
        self.upload_bytes != 0 || self.download_bytes != 0 || self.total_bytes != 0
    }
}

/// How long files stay in a folder and its subfolders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    pub path: String,
    /// 0 exempts the folder from the rules above it.
    pub hours: u32,
    pub delete_empty_dirs: bool,
}

impl JsonText for FilePatterns {
    fn shown(&self) -> String {
        object([
            ("path", self.path.shown()),
            ("allowed_patterns", self.allowed.shown()),
            ("denied_patterns", self.denied.shown()),
            ("deny_policy", u32::from(self.hides).shown()),
        ])
    }
}

impl JsonText for AccessTime {
    fn shown(&self) -> String {
        let (from, to) = (Self::clock(self.from_minute), Self::clock(self.to_minute));
        format!(r#"{{"day_of_week":{},"from":"{from}","to":"{to}"}}"#, self.day_of_week)
    }
}

impl JsonText for TransferQuota {
    fn shown(&self) -> String {
        object([
            ("upload_bytes", self.upload_bytes.shown()),
            ("download_bytes", self.download_bytes.shown()),
            ("total_bytes", self.total_bytes.shown()),
            ("monthly", self.monthly.shown()),
        ])
    }
}

impl JsonText for Retention {
    fn shown(&self) -> String {
        object([
            ("path", self.path.shown()),
            ("retention", self.hours.shown()),
            ("delete_empty_dirs", self.delete_empty_dirs.shown()),
        ])
    }
}
