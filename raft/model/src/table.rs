//! Tables: ordered persistent maps whose every write is counted and feeds the state hash.

use std::borrow::Borrow;
use std::ops::RangeBounds;
use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};

use crate::index::Indices;
use crate::{LogIndex, State, compact};

/// A record that lives in a table of the state.
pub trait Row: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static {
    type Key: Ord + Clone + Serialize + Send + Sync;
    /// Stable number of the table in hashes and snapshots.
    const TABLE: u8;
    /// The number of index rows that writing one row touches.
    const INDEX_ROWS: u64 = 0;

    fn key(&self) -> Self::Key;
    fn table(state: &State) -> &Table<Self>;
    fn table_mut(state: &mut State) -> &mut Table<Self>;
    /// Updates the indices for a change of one row.
    fn index(_indices: &mut Indices, _before: Option<&Self>, _after: Option<&Arc<Self>>) {}
    /// Reduces the memory of a row that is about to be stored. The row stays equal.
    fn compact(&mut self, _state: &State) {}
}

/// An ordered, persistent map of rows by key.
#[derive(Clone, Debug, PartialEq)]
pub struct Table<R: Row>(OrdMap<R::Key, Arc<R>>);

impl<R: Row> Default for Table<R> {
    fn default() -> Self {
        Table(OrdMap::new())
    }
}

impl<R: Row> Table<R> {
    pub fn get(&self, key: &R::Key) -> Option<&Arc<R>> {
        self.0.get(key)
    }
    pub fn len(&self) -> usize {
        self.0.len()
    }
    pub fn first(&self) -> Option<&Arc<R>> {
        self.0.get_min().map(|(_, row)| row)
    }
    pub fn rows(&self) -> impl ExactSizeIterator<Item = &Arc<R>> {
        self.0.values()
    }
    /// Returns a table with each row mapped through `change`, which drops a row by returning `None`. Keys are
    /// unchanged. The caller is responsible for the indices and the hash.
    pub fn rewritten(&self, change: impl Fn(&R) -> Option<R>) -> Self {
        Table(self.0.iter().filter_map(|(key, row)| Some((key.clone(), Arc::new(change(row)?)))).collect())
    }
    pub fn range<'a, B: RangeBounds<R::Key>>(
        &'a self,
        keys: B,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<R>> + use<'a, R, B> {
        self.0.range(keys).map(|(_, row)| row)
    }
}

/// Counts the rows that applying an entry touches, and hashes those that it writes.
pub(crate) struct Meter {
    rows: u64,
    hasher: Sha256,
    /// The buffer in which each row is encoded.
    buffer: Vec<u8>,
}

impl Meter {
    /// Starts the meter of an entry, chained to the previous state hash.
    pub fn new(before: &[u8; 32], index: LogIndex) -> Self {
        let hasher = Sha256::new().chain_update(before).chain_update(index.to_le_bytes());
        Meter { rows: 0, hasher, buffer: Vec::with_capacity(512) }
    }
    pub fn rows(&self) -> u64 {
        self.rows
    }
    pub fn reset_rows(&mut self, rows: u64) {
        self.rows = rows;
    }
    pub fn touch(&mut self, rows: u64) {
        self.rows += rows;
    }
    /// Counts and hashes a written (`Some`) or removed row.
    pub fn write(&mut self, table: u8, key: &impl Serialize, value: Option<&impl Serialize>) {
        self.rows += 1;
        self.buffer.clear();
        self.buffer.extend([table, u8::from(value.is_some())]);
        crate::codec::append(&mut self.buffer, key);
        if let Some(value) = value {
            crate::codec::append(&mut self.buffer, value);
        }

        self.hasher.update((self.buffer.len() as u64).to_le_bytes());
        self.hasher.update(&self.buffer);
    }
    pub fn finish(self) -> [u8; 32] {
        self.hasher.finalize().into()
    }
}

/// Writes a row and its index entries.
pub(crate) fn put<R: Row>(state: &mut State, meter: &mut Meter, row: R) {
    let key = row.key();
    meter.write(R::TABLE, &key, Some(&row));
    meter.touch(R::INDEX_ROWS);
    restore(state, row);
}

/// Inserts a row without counting or hashing it, as loading a snapshot requires.
pub(crate) fn restore<R: Row>(state: &mut State, mut row: R) {
    row.compact(state);
    let row = Arc::new(row);
    let before = R::table_mut(state).0.insert(row.key(), Arc::clone(&row));
    R::index(&mut state.indices, before.as_deref(), Some(&row));
}

/// Removes a row and its index entries.
pub(crate) fn remove<R: Row>(state: &mut State, meter: &mut Meter, key: &R::Key) -> Option<Arc<R>> {
    let before = R::table_mut(state).0.remove(key)?;
    meter.write(R::TABLE, key, None::<&R>);
    meter.touch(R::INDEX_ROWS);
    R::index(&mut state.indices, Some(&before), None);
    Some(before)
}

macro_rules! row {
    ($record:ty, $table:literal, $field:ident, $key:ty, |$row:ident| $of:expr) => {
        impl Row for $record {
            row!(@body $table, $field, $key, |$row| $of);
        }
    };
    (
        $record:ty, $table:literal, $field:ident, $key:ty, |$row:ident| $of:expr,
        indexed by $index:path, $rows:literal $(, $compact:path)?
    ) => {
        impl Row for $record {
            row!(@body $table, $field, $key, |$row| $of);
            const INDEX_ROWS: u64 = $rows;
            fn index(indices: &mut Indices, before: Option<&Self>, after: Option<&Arc<Self>>) {
                $index(indices, before, after.map(Borrow::borrow));
            }
            $(fn compact(&mut self, state: &State) {
                $compact(self, state);
            })?
        }
    };
    (@body $table:literal, $field:ident, $key:ty, |$row:ident| $of:expr) => {
        type Key = $key;
        const TABLE: u8 = $table;
        fn key(&self) -> $key {
            let $row = self;
            $of
        }
        fn table(state: &State) -> &Table<Self> {
            &state.$field
        }
        fn table_mut(state: &mut State) -> &mut Table<Self> {
            &mut state.$field
        }
    };
}

use crate::{
    Account, AccountId, AnsweredNumber, AnsweredRequest, DeadEpoch, Epoch, MarkedRequest, Name, Node, NodeId, Origin,
    RequestId, SealedSecret, Session, SessionId, Source, Storage, StorageName, Token, User, Username,
};

row!(Node, 1, nodes, NodeId, |row| row.id);
row!(User, 2, users, Username, |row| row.username.clone(), indexed by Indices::user, 12, compact::user);
row!(Session, 3, sessions, SessionId, |row| row.id, indexed by Indices::session, 2);
row!(Account, 4, accounts, AccountId, |row| row.id, indexed by Indices::account, 1, compact::account);
row!(Storage, 5, storages, StorageName, |row| row.name.clone());
row!(SealedSecret, 6, secrets, String, |row| row.name.clone());
row!(Token, 7, tokens, String, |row| row.name.clone(), indexed by Indices::token, 2);
row!(AnsweredRequest, 8, answered_requests, RequestId, |row| row.id);
row!(AnsweredNumber, 9, answered_numbers, (Epoch, u64), |row| (row.epoch, row.number));
row!(DeadEpoch, 10, dead_epochs, Epoch, |row| row.epoch);
row!(crate::Uploads, 11, uploads, AccountId, |row| row.account);
row!(Source, 13, sources, Name, |row| row.name.clone());
row!(Origin, 14, origins, Username, |row| row.username.clone(), indexed by Indices::origin, 1, compact::origin);
row!(crate::ImportedValues, 44, imported_values, Username, |row| row.username.clone());
row!(crate::ImportFailure, 45, import_failures, Name, |row| row.source.clone());
row!(crate::PendingAction, 15, pending_actions, u64, |row| row.number);
row!(MarkedRequest, 16, marked_requests, RequestId, |row| row.id);
row!(crate::Move, 24, moves, Username, |row| row.username.clone());
row!(crate::Activity, 25, activities, Username, |row| row.username.clone());
row!(crate::ActionBlock, 26, action_blocks, (crate::ActionSet, u64), |row| (row.set, row.first));
row!(crate::LostPeriod, 43, lost_periods, u64, |row| row.next_event);
row!(crate::BatchId, 27, last_batches, NodeId, |row| row.node);
row!(crate::GroupUpdate, 28, group_updates, Name, |row| row.group.clone());
row!(crate::Visit, 29, visits, (SessionId, u64), |row| (row.session, row.number));
row!(crate::Ban, 34, bans, crate::BanKey, |row| row.table_key(), indexed by crate::Ban::index_end, 1);
row!(crate::DirectoryUser, 36, directory_users, Username, |row| row.username.clone());
row!(
    crate::DirectoryLink, 41, directory_links, Username, |row| row.username.clone(),
    indexed by crate::DirectoryLink::index, 1
);
row!(crate::Totp, 30, totps, crate::TotpOwner, |row| row.owner.clone());
row!(crate::SshAuthority, 31, ssh_authorities, u64, |row| row.id);
row!(crate::TransferUsage, 32, transfer_usages, Username, |row| row.username.clone());
row!(crate::RetentionRun, 33, retention_runs, (crate::RetentionStage, Username), |row| (
    row.stage(),
    row.username.clone()
));
row!(crate::RecordOrigin, 35, record_origins, crate::RecordKey, |row| row.key.clone());
row!(crate::record::tenancy::Authorship, 47, authorships, Username, |row| row.username.clone());
row!(crate::SshClients, 48, ssh_clients, Username, |row| row.username.clone());
row!(crate::JobBlock, 50, job_blocks, crate::JobBlockKey, |row| row.key.clone());
row!(crate::QueueState, 51, queue_states, (crate::Queue, crate::AutomationId), |row| (row.queue, row.id.clone()));
row!(crate::AutomationMark, 52, automation_marks, (crate::AutomationId, String), |row| (
    row.id.clone(),
    row.subject.clone()
));
row!(crate::record::portal::PortalUser, 53, portal_users, Username, |row| row.username.clone());
row!(crate::Link, 54, links, crate::LinkId, |row| row.id(), indexed by crate::Link::index, 0);
row!(crate::DroppedFiles, 79, dropped_files, crate::LinkId, |row| row.link);
row!(crate::record::portal::ScriptTokens, 69, script_tokens, Username, |row| row.username.clone());
row!(crate::Setup, 70, setups, Username, |row| row.username.clone());
row!(crate::RecentDownloads, 71, recent_downloads, Username, |row| row.username.clone());
row!(crate::Closure, 72, closures, Username, |row| row.username.clone());
row!(crate::DirectoryShare, 73, directory_shares, Username, |row| row.username.clone());
row!(crate::SourceDirectory, 74, source_directories, Name, |row| row.source.clone());
row!(crate::DeletedRows, 77, deleted_rows, Name, |row| row.source.clone());
row!(crate::OwningSource, 80, owning_sources, Name, |row| row.source.clone());
row!(crate::Binding, 81, bindings, Username, |row| row.username.clone(), indexed by crate::Binding::index, 2);
row!(crate::UserMarks, 82, user_marks, Username, |row| row.username.clone());
row!(crate::SourceMapping, 83, source_mappings, Name, |row| row.source.clone());
row!(crate::GivenRecord, 84, given_records, crate::RecordKey, |row| row.given.key());
row!(crate::CheckedOnly, 85, checked_only, Username, |row| row.username.clone());
row!(crate::ImportedGroup, 57, imported_groups, Name, |row| row.name.clone());
row!(crate::Suspension, 58, suspensions, Username, |row| row.username.clone());
row!(crate::FollowedSource, 59, followed_sources, Name, |row| row.source.clone());
row!(crate::RowIdentity, 64, row_identities, Username, |row| row.username.clone());
row!(crate::SourceColumns, 65, source_columns, Name, |row| row.source.clone());
row!(crate::LastScan, 66, last_scans, crate::AccountId, |row| row.account);
row!(crate::PendingFile, 67, pending_files, (crate::AutomationId, u64), |row| (row.id.clone(), row.job),
    indexed by crate::PendingFile::index, 1);
row!(crate::StorageBreak, 78, storage_breaks, Option<crate::StorageName>, |row| row.storage.clone());
row!(crate::LeaderClock, 68, leader_clock, (), |_row| ());
row!(crate::Restoration, 75, restoration, (), |_row| ());
row!(crate::LastBackup, 76, last_backup, (), |_row| ());
row!(crate::record::tenancy::ReservedName, 60, reserved_names, Username, |row| row.username.clone());
row!(crate::record::tenancy::StatusLock, 61, status_locks, Username, |row| row.username.clone());
row!(crate::record::tenancy::FormerDelivery, 62, former_deliveries, crate::Selector, |row| row.users.clone());
