//! The roles, folders, groups and address list entries that an import brings with its users, and their provenance.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::change::Fields;
use crate::{
    BanSpec, Cidr, FolderSpec, GroupSpec, ImportState, LogIndex, Name, NewSecret, RecordKind, RoleSpec, SealedSecret,
    Spec,
};

/// Identifies a record. A record sorts after those that it can refer to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RecordKey {
    Role(Name),
    Folder(Name),
    Group(Name),
    ListEntry(Cidr),
}

/// A record as read from an import source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImportedRecord {
    Role(Name, RoleSpec),
    Folder(Name, Box<FolderSpec>),
    Group(Name, Box<GroupSpec>),
    ListEntry(Cidr, BanSpec),
}

/// A record's last import. It remains if the record is deleted manually, so that no later import recreates the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordOrigin {
    pub key: RecordKey,
    pub source: Name,
    /// The run that wrote the record, or 0 after that run was undone.
    pub run: LogIndex,
    /// The record's revision after the import. Any other revision means a manual edit.
    pub revision: LogIndex,
    /// The record before the run, or `None` if the run created it. A merged group has the source's former values here.
    pub before: Option<ImportedRecord>,
    /// The record's relation to the source before the run.
    pub standing: ImportState,
    /// The manually created record that the source took over.
    pub made_by_hand: Option<ImportedRecord>,
}

impl RecordOrigin {
    /// Returns whether the run has removed the record. The origin then serves only an undo.
    pub(crate) fn is_removal(&self) -> bool {
        // A merged group can have both values too.
        matches!(self.key, RecordKey::ListEntry(_)) && self.revision == 0 && self.before.is_some()
    }
}

impl RecordKey {
    /// Returns the name of the secret for the record's own store.
    pub(crate) fn secret_name(&self) -> Option<String> {
        match self {
            RecordKey::Folder(name) => Some(SealedSecret::name_for_record(RecordKind::Folder, name)),
            RecordKey::Group(name) => Some(SealedSecret::name_for_record(RecordKind::Group, name)),
            RecordKey::Role(_) | RecordKey::ListEntry(_) => None,
        }
    }
}

impl fmt::Display for RecordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecordKey::Role(name) => write!(f, "role {name}"),
            RecordKey::Folder(name) => write!(f, "folder {name}"),
            RecordKey::Group(name) => write!(f, "group {name}"),
            RecordKey::ListEntry(range) => write!(f, "list entry {range}"),
        }
    }
}

impl ImportedRecord {
    pub fn key(&self) -> RecordKey {
        match self {
            ImportedRecord::Role(name, _) => RecordKey::Role(name.clone()),
            ImportedRecord::Folder(name, _) => RecordKey::Folder(name.clone()),
            ImportedRecord::Group(name, _) => RecordKey::Group(name.clone()),
            ImportedRecord::ListEntry(range, _) => RecordKey::ListEntry(range.network()),
        }
    }

    /// Replaces the new settings of the record's own store, and returns the former ones.
    pub(crate) fn swap_secret(&mut self, secret: NewSecret) -> NewSecret {
        match self {
            ImportedRecord::Folder(_, spec) => std::mem::replace(&mut spec.new_secret, secret),
            ImportedRecord::Group(_, spec) => std::mem::replace(&mut spec.new_secret, secret),
            ImportedRecord::Role(..) | ImportedRecord::ListEntry(..) => None,
        }
    }

    pub(crate) fn fields(&self) -> Fields {
        match self {
            ImportedRecord::Role(_, spec) => spec.fields(),
            ImportedRecord::Folder(_, spec) => spec.fields(),
            ImportedRecord::Group(_, spec) => spec.fields(),
            ImportedRecord::ListEntry(_, spec) => spec.fields(),
        }
    }
}

/// A copy of a store's secret that an undo needs. It is a row of its own, so that a new cluster key covers it.
#[derive(Clone, Copy)]
pub(crate) enum SavedSecret {
    BeforeRun,
    MadeByHand,
}

impl SavedSecret {
    pub const ALL: [SavedSecret; 2] = [SavedSecret::BeforeRun, SavedSecret::MadeByHand];

    fn suffix(self) -> &'static str {
        match self {
            SavedSecret::BeforeRun => "/undo",
            SavedSecret::MadeByHand => "/undo-all",
        }
    }

    pub fn name(self, original: &str) -> String {
        [original, self.suffix()].concat()
    }

    /// Returns the name of the original if `name` is that of a copy.
    pub fn original(name: &str) -> Option<&str> {
        let original = Self::ALL.iter().find_map(|copy| name.strip_suffix(copy.suffix()));
        original.filter(|_| name.starts_with(SealedSecret::OF_USERS))
    }
}
