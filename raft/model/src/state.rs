//! The replicated state: tables, indices and history.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::history::History;
use crate::index::Indices;
use crate::table::Table;
use crate::*;

/// The whole replicated state. Cloning it is cheap, and gives a consistent snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    pub(crate) meta: Meta,
    pub(crate) settings: Option<Arc<Settings>>,
    pub(crate) nodes: Table<Node>,
    pub(crate) users: Table<User>,
    pub(crate) sessions: Table<Session>,
    pub(crate) accounts: Table<Account>,
    pub(crate) storages: Table<Storage>,
    pub(crate) secrets: Table<SealedSecret>,
    pub(crate) tokens: Table<Token>,
    pub(crate) answered_requests: Table<AnsweredRequest>,
    pub(crate) marked_requests: Table<MarkedRequest>,
    pub(crate) answered_numbers: Table<AnsweredNumber>,
    pub(crate) dead_epochs: Table<DeadEpoch>,
    pub(crate) admins: Table<Admin>,
    pub(crate) groups: Table<Group>,
    pub(crate) folders: Table<Folder>,
    pub(crate) roles: Table<Role>,
    pub(crate) sources: Table<Source>,
    pub(crate) origins: Table<Origin>,
    pub(crate) imported_values: Table<ImportedValues>,
    pub(crate) import_failures: Table<ImportFailure>,
    pub(crate) imported_groups: Table<ImportedGroup>,
    pub(crate) suspensions: Table<Suspension>,
    pub(crate) followed_sources: Table<FollowedSource>,
    pub(crate) row_identities: Table<crate::RowIdentity>,
    pub(crate) source_columns: Table<crate::SourceColumns>,
    pub(crate) source_directories: Table<crate::SourceDirectory>,
    pub(crate) deleted_rows: Table<crate::DeletedRows>,
    pub(crate) owning_sources: Table<crate::OwningSource>,
    pub(crate) user_marks: Table<crate::UserMarks>,
    pub(crate) source_mappings: Table<crate::SourceMapping>,
    pub(crate) given_records: Table<crate::GivenRecord>,
    pub(crate) checked_only: Table<crate::CheckedOnly>,
    pub(crate) uploads: Table<Uploads>,
    pub(crate) last_scans: Table<crate::LastScan>,
    pub(crate) pending_actions: Table<PendingAction>,
    pub(crate) moves: Table<Move>,
    pub(crate) activities: Table<Activity>,
    pub(crate) action_blocks: Table<ActionBlock>,
    pub(crate) lost_periods: Table<crate::LostPeriod>,
    pub(crate) last_batches: Table<BatchId>,
    pub(crate) group_updates: Table<crate::GroupUpdate>,
    pub(crate) bans: Table<Ban>,
    pub(crate) directory_users: Table<crate::DirectoryUser>,
    pub(crate) directory_links: Table<crate::DirectoryLink>,
    pub(crate) directory_shares: Table<crate::DirectoryShare>,
    pub(crate) closures: Table<crate::Closure>,
    pub(crate) totps: Table<Totp>,
    pub(crate) ssh_authorities: Table<SshAuthority>,
    pub(crate) visits: Table<crate::Visit>,
    pub(crate) transfer_usages: Table<crate::TransferUsage>,
    pub(crate) retention_runs: Table<crate::RetentionRun>,
    pub(crate) record_origins: Table<crate::RecordOrigin>,
    pub(crate) authorships: Table<crate::record::tenancy::Authorship>,
    pub(crate) status_locks: Table<crate::record::tenancy::StatusLock>,
    pub(crate) ssh_clients: Table<crate::SshClients>,
    pub(crate) automations: Table<crate::Automation>,
    pub(crate) job_blocks: Table<crate::JobBlock>,
    pub(crate) queue_states: Table<crate::QueueState>,
    pub(crate) automation_marks: Table<crate::AutomationMark>,
    pub(crate) pending_files: Table<crate::PendingFile>,
    pub(crate) storage_breaks: Table<crate::StorageBreak>,
    pub(crate) leader_clock: Table<crate::LeaderClock>,
    pub(crate) restoration: Table<crate::Restoration>,
    pub(crate) last_backup: Table<crate::LastBackup>,
    pub(crate) recent_downloads: Table<crate::RecentDownloads>,
    pub(crate) portal_users: Table<crate::record::portal::PortalUser>,
    pub(crate) script_tokens: Table<crate::record::portal::ScriptTokens>,
    pub(crate) setups: Table<crate::Setup>,
    pub(crate) bindings: Table<crate::Binding>,
    pub(crate) links: Table<crate::Link>,
    pub(crate) dropped_files: Table<crate::DroppedFiles>,
    pub(crate) reserved_names: Table<crate::record::tenancy::ReservedName>,
    pub(crate) former_deliveries: Table<crate::record::tenancy::FormerDelivery>,
    pub(crate) history: History,
    pub(crate) indices: Indices,
}

/// The state's scalar fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Meta {
    pub applied_index: LogIndex,
    pub time: LogTime,
    /// Rolling hash of all rows ever written.
    pub hash: [u8; 32],
    /// The log index at which a node last registered for a lease. That index becomes the lease's id, so each log entry
    /// accepts at most one registration.
    pub last_registration: LogIndex,
    pub last_account: AccountId,
    /// Replies to request ids at or below this one are not retained.
    pub request_floor: RequestId,
}

/// The result of applying one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApplyOutput {
    pub index: LogIndex,
    /// One reply per command of the entry, in order.
    pub replies: Vec<Reply>,
    pub events: Vec<Arc<Event>>,
    pub effects: Vec<Effect>,
    /// The number of rows that the log entry wrote, or read for a write. It includes the cleanup of ended node leases,
    /// and is at most 20,000 for up to 256 commands.
    pub rows_touched: u64,
    /// The largest number of rows that one of the commands touched. At most 2,000.
    pub most_rows_by_a_command: u64,
}
