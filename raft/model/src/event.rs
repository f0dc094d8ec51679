//! The events of the public history. They are numbered without gaps and chained by hash.

use serde::{Deserialize, Serialize};

use crate::command::Note;
use crate::{
    AccountId, CutReason, Epoch, FieldChange, LogIndex, Name, NodeId, RecordKind, RunCounts, SessionId, StorageName,
    Username, WallTime,
};

/// One event with its place in the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The sequence number, from 1 and without gaps.
    pub number: u64,
    pub index: LogIndex,
    pub wall: WallTime,
    pub actor: String,
    pub fact: EventKind,
    /// SHA-256 of the previous event's hash and this event's fields.
    pub hash: [u8; 32],
}

/// The kind of an event, with its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    ClusterInitialised {
        cluster_id: String,
    },
    NodeAdded {
        node: NodeId,
        name: String,
    },
    NodeRemoved {
        node: NodeId,
        name: String,
    },
    JoinTokenMade,
    NodeUp {
        node: NodeId,
        epoch: Epoch,
    },
    NodeDown {
        node: NodeId,
        epoch: Epoch,
    },
    UserCreated {
        username: Username,
        changes: Vec<FieldChange>,
    },
    UserUpdated {
        username: Username,
        changes: Vec<FieldChange>,
    },
    UserDeleted {
        username: Username,
        changes: Vec<FieldChange>,
    },
    SessionOpened {
        session: SessionId,
        username: Username,
        remote: String,
    },
    SessionRefused {
        username: Username,
        remote: String,
        reason: String,
    },
    SessionCut {
        session: SessionId,
        username: Username,
        reason: CutReason,
    },
    SessionClosed {
        session: SessionId,
        username: Username,
        reason: String,
        bytes_uploaded: u64,
        bytes_downloaded: u64,
    },
    SecretChanged {
        name: String,
    },
    /// An administrative record other than a user was created.
    RecordCreated {
        kind: RecordKind,
        name: String,
        changes: Vec<FieldChange>,
    },
    RecordUpdated {
        kind: RecordKind,
        name: String,
        changes: Vec<FieldChange>,
    },
    RecordDeleted {
        kind: RecordKind,
        name: String,
        changes: Vec<FieldChange>,
    },
    /// An admin logged in with a password and received a token.
    AdminLoggedIn {
        admin: String,
        expires_at: u64,
    },
    StorageAdopted {
        storage: StorageName,
        storage_id: String,
    },
    AccountScanned {
        account: AccountId,
        bytes: u64,
        files: u64,
    },
    /// The scan of an account in use ended without a result. The account still needs a scan.
    ScanGivenUp {
        account: AccountId,
        reason: String,
    },
    AccountMarked {
        account: AccountId,
        reason: String,
    },
    EpochFenced {
        account: AccountId,
        epoch: Epoch,
    },
    /// A quota account was removed, because no user or node uses it any more. The files in its folder remain.
    AccountRemoved {
        account: AccountId,
        root: String,
    },
    /// An administrator's action that has no Raft command of its own, such as draining a node.
    Noted(Note),
    /// An administrator requested a scan.
    ScanAsked {
        account: AccountId,
        root: String,
        force: bool,
    },
    /// An import run advanced. This replaces the creation and deletion events of the run's users.
    Import {
        source: Name,
        moment: RunTransition,
        counts: RunCounts,
    },
    File(Box<crate::FileEvent>),
    /// A node dropped `count` file events, because it had more than it may write to the Raft log.
    FileEventsLost {
        count: u64,
    },
    Move {
        username: Username,
        moment: MoveTransition,
        from: String,
        to: String,
    },
}

/// The transition of a move that an event reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveTransition {
    Begun,
    Paused,
    Resumed,
    Cancelled,
    /// The move paused itself after this error.
    Failed(String),
    Switched,
    Ended,
}

/// The transition of an import run that an event reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunTransition {
    Begun,
    Shown,
    Finished,
    Undone,
}
