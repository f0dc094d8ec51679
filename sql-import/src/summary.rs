//! The summary of an import plan. It counts users by planned action, by kind of password hash, and by the parent folder
//! of their home.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_auth::password::check_hash;
use flotilla_auth::stored::{self, HashKind, PasswordForm};
use serde::{Deserialize, Serialize};

use crate::ColumnValues;
use crate::catalog::Kind;
use crate::fields::normalize;
use crate::mapping::Mapping;
use crate::plan::Verdict;
use crate::row::{Password, User};

/// The maximum number of folders under which the summary groups users' homes. If there are more, it groups by folders
/// closer to the root.
const MAX_PARENTS: usize = 50;
/// The time to compute one argon2id hash with our parameters.
const UPGRADE_SECONDS: f64 = 0.02;
/// Pairs of a user field and the text that tells the operator its default. The text is shown if the import does not
/// supply the field.
const DEFAULTS: [(&str, &str); 10] = [
    ("status", "everybody is enabled"),
    ("expiration_date", "nobody expires"),
    ("permissions", "everybody may read, write and delete"),
    ("home_dir", "each home is a folder of the user's name in the first storage"),
    ("quota_size", "no limit on bytes"),
    ("quota_files", "no limit on files"),
    ("max_sessions", "no limit on sessions"),
    ("upload_bandwidth", "no limit on upload speed"),
    ("download_bandwidth", "no limit on download speed"),
    ("filters", "logins from any address"),
];
/// Pairs of a user field and the text that tells the operator its default unit. The text is shown if the mapping gives
/// no unit.
const UNITS: [(&str, &str); 4] = [
    ("quota_size", "bare numbers in quota_size are bytes"),
    ("upload_bandwidth", "bare numbers in upload_bandwidth are KB (1,000 bytes) a second"),
    ("download_bandwidth", "bare numbers in download_bandwidth are KB (1,000 bytes) a second"),
    ("expiration_date", "times without a zone are UTC"),
];

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    pub rows_read: u64,
    pub counts: BTreeMap<Verdict, u64>,
    /// The counts of the records other than users.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub records: BTreeMap<Kind, BTreeMap<Verdict, u64>>,
    /// The counts of newly imported passwords, by kind.
    pub passwords: BTreeMap<String, Passwords>,
    /// Counts of the users' home folders, grouped by parent folder.
    pub homes: BTreeMap<String, Homes>,
    /// The column or constant that provides each field.
    pub fields: BTreeMap<String, String>,
    pub unused_columns: Vec<String>,
    /// The unused columns that have values, and that the mapping does not exclude.
    #[serde(default)]
    pub unused_values: Vec<ColumnValues>,
    pub notes: Vec<String>,
    /// Those of the notes that an import with `--every` prints too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The users who lose edits because the source becomes their owner, and those of them whose edits restrict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped_edits: Option<EditCounts>,
    /// Why the plan leaves new users out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<String>,
    /// `None` if the cluster cannot hold a directory back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<Directory>,
    /// What the source writes, if the cluster has recorded something else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<Written>,
    /// The defaults that apply where the source has no value.
    #[serde(default)]
    pub assumed: Vec<String>,
    #[serde(default)]
    pub users: Users,
    /// The number of leading path components by which home folders are grouped. `None` groups them by their full parent
    /// path.
    #[serde(skip)]
    depth: Option<usize>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct EditCounts {
    pub users: u64,
    pub restricted: u64,
}

/// The directory that checks the source's users. It creates no user while rows wait.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Directory {
    /// It may be empty. A directory can also name the source, with `after_import`.
    pub name: String,
    /// Whether the plan leaves a row without a user.
    pub has_waiting_rows: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Written {
    /// The fields of a user.
    pub fields: Vec<String>,
    /// The directories that the rows name.
    pub directories: Vec<String>,
}

/// Counts of the users read from the source. Each user counts in exactly one of `enabled`, `disabled` and `expired`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Users {
    pub enabled: u64,
    pub disabled: u64,
    pub expired: u64,
    pub limited: u64,
    pub read_only: u64,
}

impl Users {
    pub fn note(&mut self, user: &User) {
        match (user.is_disabled, user.is_expired) {
            (true, _) => self.disabled += 1,
            (_, true) => self.expired += 1,
            _ => self.enabled += 1,
        }
        self.limited += u64::from(user.is_limited);
        self.read_only += u64::from(!user.writes);
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Passwords {
    pub users: u64,
    /// The estimated CPU seconds for one login by each user with this kind of password, including the rehash to
    /// argon2id.
    pub first_logins_seconds: f64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Homes {
    pub users: u64,
    pub storage: Option<String>,
    pub exists: Option<bool>,
}

impl Summary {
    pub fn of(layout: crate::Layout, rows_read: u64) -> Summary {
        let assumed = assumed(&layout);
        let fields = layout.mapping.fields.into_iter().map(|(field, rule)| {
            let unit = rule.unit.map(|unit| format!(" in {unit}")).unwrap_or_default();
            let first = rule.column.unwrap_or_else(|| format!("{:?}", rule.value.unwrap_or_default()));
            (field, [vec![first], rule.more_columns].concat().join(" and ") + &unit)
        });
        let counts = <Verdict as clap::ValueEnum>::value_variants().iter().map(|verdict| (*verdict, 0)).collect();
        Summary {
            rows_read,
            counts,
            fields: fields.collect(),
            unused_columns: layout.unused_columns,
            unused_values: layout.unused_values,
            notes: [layout.notes, layout.doubts].concat(),
            assumed,
            ..Summary::default()
        }
    }

    pub fn count(&self, verdicts: &[Verdict]) -> u64 {
        verdicts.iter().filter_map(|verdict| self.counts.get(verdict)).sum()
    }

    pub fn count_records(&self, verdicts: &[Verdict]) -> u64 {
        self.records.values().flat_map(|counts| verdicts.iter().filter_map(|verdict| counts.get(verdict))).sum()
    }

    pub fn warn(&mut self, warning: String) {
        self.notes.push(warning.clone());
        self.warnings.push(warning);
    }

    pub fn note_directory(&mut self, name: &str, has_waiting_rows: bool) {
        self.directory = Some(Directory { name: name.into(), has_waiting_rows });
    }

    pub fn note_password(&mut self, password: Option<&Password>) {
        let (kind, seconds) = match password {
            None => ("none", 0.0),
            Some(Password::Clear(_)) => ("clear text", UPGRADE_SECONDS),
            Some(Password::Hash(hash)) => {
                let (PasswordForm::Known(kind), Ok(cost)) = (stored::read(hash), check_hash(hash)) else { return };
                (kind.name(), cost.time.as_secs_f64() + if kind == HashKind::Argon2id { 0.0 } else { UPGRADE_SECONDS })
            }
        };
        let counted = self.passwords.entry(kind.to_owned()).or_default();
        counted.users += 1;
        counted.first_logins_seconds += seconds;
    }

    pub fn note_home(&mut self, home: &str) {
        self.count_homes(Path::new(home).parent().unwrap_or(Path::new("/")), 1);
        while self.homes.len() > MAX_PARENTS {
            self.depth = self.homes.keys().map(|parent| Path::new(parent).components().count() - 1).max();
            for (parent, homes) in std::mem::take(&mut self.homes) {
                self.count_homes(Path::new(&parent), homes.users);
            }
        }
    }

    fn count_homes(&mut self, parent: &Path, users: u64) {
        let parent: std::path::PathBuf = parent.components().take(self.depth.unwrap_or(usize::MAX)).collect();
        self.homes.entry(parent.to_string_lossy().into_owned()).or_default().users += users;
    }
}

fn assumed(layout: &crate::Layout) -> Vec<String> {
    let taken = Mapping { without: Vec::new(), ..layout.mapping.clone() };

    let mut lines = Vec::new();
    for (field, text) in DEFAULTS.into_iter().filter(|(field, _)| !taken.covers(field)) {
        // A group can set each of these fields but the status.
        let is_inherited = taken.covers("groups") && field != "status";
        lines.push(if is_inherited { format!("{text}, unless a user's group says otherwise") } else { text.into() });
    }
    for (field, text) in UNITS {
        if taken.fields.get(field).is_some_and(|rule| rule.unit.is_none()) {
            lines.push(text.into());
        }
    }
    if layout.unused_columns.iter().any(|column| normalize(column).ends_with("shell")) {
        lines.push("no shell closes an account".into());
    }
    lines
}
