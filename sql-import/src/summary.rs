//! What a plan comes to: verdicts, kinds of passwords, folders of homes.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_auth::password::check_hash;
use flotilla_auth::stored::{self, Kind, Text};
use serde::{Deserialize, Serialize};

use crate::plan::Verdict;
use crate::row::Password;

/// With more parents than these, homes are counted by folders further up.
const MOST_PARENTS: usize = 50;
/// One hash of argon2id as it is made here.
const UPGRADE_SECONDS: f64 = 0.02;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    pub rows_read: u64,
    pub counts: BTreeMap<Verdict, u64>,
    /// Of the passwords that are new here, by kind.
    pub passwords: BTreeMap<String, Passwords>,
    /// By the folder above them.
    pub homes: BTreeMap<String, Homes>,
    /// Where each field comes from.
    pub fields: BTreeMap<String, String>,
    pub unused_columns: Vec<String>,
    pub notes: Vec<String>,
    /// Components of a path that tell parents apart; `None`: all.
    #[serde(skip)]
    depth: Option<usize>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Passwords {
    pub users: u64,
    /// Of one core, for all their first logins with the new hashes.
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
        let fields = layout.mapping.fields.into_iter().map(|(field, rule)| {
            let unit = rule.unit.map(|unit| format!(" in {unit}")).unwrap_or_default();
            (field, rule.column.unwrap_or_else(|| format!("{:?}", rule.value.unwrap_or_default())) + &unit)
        });
        let counts = <Verdict as clap::ValueEnum>::value_variants().iter().map(|verdict| (*verdict, 0)).collect();
        Summary {
            rows_read,
            counts,
            fields: fields.collect(),
            unused_columns: layout.unused_columns,
            notes: layout.notes,
            ..Summary::default()
        }
    }

    pub fn count(&self, verdicts: &[Verdict]) -> u64 {
        verdicts.iter().filter_map(|verdict| self.counts.get(verdict)).sum()
    }

    pub fn note_password(&mut self, password: Option<&Password>) {
        let (kind, seconds) = match password {
            None => ("none", 0.0),
            Some(Password::Clear(_)) => ("clear text", UPGRADE_SECONDS),
            Some(Password::Hash(hash)) => {
                let (Text::Known(kind), Ok(cost)) = (stored::read(hash), check_hash(hash)) else { return };
                (kind.name(), cost.time.as_secs_f64() + if kind == Kind::Argon2id { 0.0 } else { UPGRADE_SECONDS })
            }
        };
        let counted = self.passwords.entry(kind.to_owned()).or_default();
        counted.users += 1;
        counted.first_logins_seconds += seconds;
    }

    pub fn note_home(&mut self, home: &str) {
        self.count_homes(Path::new(home).parent().unwrap_or(Path::new("/")), 1);
        while self.homes.len() > MOST_PARENTS {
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
