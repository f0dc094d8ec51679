//! The common form of the named administrative records: admins, groups, folders and roles.
//!
//! A [`Record`] combines the caller-supplied [`Spec`] with the metadata that the cluster adds.

use std::fmt::Debug;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::command::{Command, Delete, Put};
use crate::index::{Indices, Referrer};
use crate::table::{Row, Table};
use crate::{LogIndex, Name, State};

/// The kinds of administrative records, including users and tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RecordKind {
    User,
    Admin,
    Group,
    Folder,
    Role,
    Token,
    ApiKey,
    /// An entry of the block list or the safe list.
    IpListEntry,
    Automation,
}

impl RecordKind {
    /// Returns SFTPGo's name for the kind.
    pub fn word(self) -> &'static str {
        match self {
            RecordKind::User => "user",
            RecordKind::Admin => "admin",
            RecordKind::Group => "group",
            RecordKind::Folder => "folder",
            RecordKind::Role => "role",
            RecordKind::Token => "token",
            RecordKind::ApiKey => "api_key",
            RecordKind::IpListEntry => "ip_list_entry",
            RecordKind::Automation => "automation",
        }
    }
}

/// The caller-supplied fields of a record.
pub trait Spec: Clone + PartialEq + Debug + Serialize + DeserializeOwned + Send + Sync + 'static {
    const KIND: RecordKind;
    /// The table's number in hashes and snapshots.
    const TABLE: u8;

    /// Returns the field names with their JSON values. Pass them only to `change::changes`, which redacts the secrets.
    fn fields(&self) -> Vec<(&'static str, String)>;
    /// Returns the records that this one references. They cannot be deleted while it does.
    fn references(&self) -> Vec<(RecordKind, Name)>;
    fn referrer(name: &Name) -> Referrer;
    fn put(put: Put<Self>) -> Command;
    fn delete(delete: Delete) -> Command;
    fn table(state: &State) -> &Table<Record<Self>>;
    fn table_mut(state: &mut State) -> &mut Table<Record<Self>>;
    /// Updates the indices that only this kind of record has.
    fn index(_indices: &mut Indices, _before: Option<&Record<Self>>, _after: Option<&Record<Self>>) {}
}

/// A stored admin, group, folder or role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record<S> {
    pub name: Name,
    /// Log index of the creation. It distinguishes the record from an earlier one of the same name.
    pub incarnation: LogIndex,
    /// Log index of the last change.
    pub revision: LogIndex,
    /// Unix milliseconds.
    pub created_at: u64,
    pub updated_at: u64,
    pub spec: S,
}

impl<S: Spec> Row for Record<S> {
    type Key = Name;
    const TABLE: u8 = S::TABLE;
    /// The most index rows that one record needs. The worst case is a group, with one for each of its virtual folders.
    const INDEX_ROWS: u64 = 64;

    fn key(&self) -> Name {
        self.name.clone()
    }
    fn table(state: &State) -> &Table<Self> {
        S::table(state)
    }
    fn table_mut(state: &mut State) -> &mut Table<Self> {
        S::table_mut(state)
    }
    fn index(indices: &mut Indices, before: Option<&Self>, after: Option<&Arc<Self>>) {
        let after = after.map(|row| &**row);
        let named = |row: &Self| (S::referrer(&row.name), row.spec.references());
        indices.references(before.map(named), after.map(named));
        S::index(indices, before, after);
    }
}
