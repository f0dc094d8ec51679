//! The events of the public history. They are numbered without gaps and chained by hash.

mod encoding;

use serde::{Deserialize, Serialize};

use crate::command::Note;
use crate::{
    AccountId, CutReason, Epoch, FieldChange, KeyFingerprint, LogIndex, Name, NodeId, RecordKind, RunCounts, SessionId,
    StorageName, Username, WallTime,
};

/// One event with its place in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The sequence number, from 1 and without gaps.
    pub number: u64,
    pub index: LogIndex,
    pub wall: WallTime,
    pub actor: String,
    pub fact: EventKind,
    /// Further facts. Events from before feature level `FULL_HISTORY` have none.
    pub details: Vec<Detail>,
    /// SHA-256 of the previous event's hash and this event's fields.
    pub hash: [u8; 32],
}

impl Event {
    pub fn file(&self) -> Option<&crate::FileEvent> {
        if let EventKind::File(file) = &self.fact { Some(file) } else { None }
    }

    /// Returns the file operation that a job may be for. Unlike [`Self::file`], it includes a file that was found.
    pub fn job_file(&self) -> Option<&crate::FileEvent> {
        match &self.fact {
            EventKind::File(file) | EventKind::FileFound { file, .. } => Some(file),
            _ => None,
        }
    }

    /// Returns the role that the event's user had at the time.
    pub fn role(&self) -> Option<&Name> {
        let mut details = self.details.iter();
        let stated = details.find_map(|detail| if let Detail::Role(role) = detail { Some(role) } else { None });
        stated.or_else(|| self.file()?.role.as_ref())
    }
}

/// An optional fact about an event. The stored variants of [`EventKind`] cannot take new fields, so those go here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detail {
    /// The role of the event's user.
    Role(Name),
    /// The login method, such as `password`.
    Method(String),
    /// The key that logged in.
    Key(KeyFingerprint),
    KeyAdded(KeyFingerprint),
    KeyRemoved(KeyFingerprint),
    /// Why a file operation failed.
    Reason(String),
    /// The transfer was refused when the client opened the file.
    Refused,
    /// Whether a download was sent the last byte of its file.
    ReachedEnd(bool),
    /// The [protocol](crate::StoredProtocol) of a login. Logins over SSH lack this detail.
    Protocol(String),
    /// What the SSH client of a login has negotiated.
    Handshake(std::sync::Arc<crate::Handshake>),
    /// The file that an upload or a rename has left. Only the users of automations have it.
    Version(crate::FileVersion),
    /// The SHA-256 of the bytes that an upload has received.
    Sha256([u8; 32]),
    /// Where an automation has moved the file that a `delete` removes, such as `folder:inbox/a.csv`.
    MovedTo(Vec<u8>),
    /// Makes a report an [`EventKind::FileFound`], for this automation or for all. No event has this detail.
    FoundFor(Option<Name>),
    /// An upload has written only a part of its file. A failed upload has this if that part stands at the name.
    Partial,
    /// A download has reached the end of its file, but was not sent all bytes before that.
    Skipped,
    /// A download and the earlier ones have together been sent the whole file.
    Resumed,
    /// The last detail of a download's report, if an automation needs it. No event has this detail.
    Sent(Box<crate::SentBytes>),
    /// The size of the file of which a download was sent a part. Only the users of automations have it.
    FileSize(u64),
    /// An upload has continued a part of `offset` bytes, which had been kept for this long.
    ResumedAt {
        offset: u64,
        part_age_seconds: u64,
    },
    /// The path of a guest's upload, without the mark that its visit has added.
    SentAs(Vec<u8>),
    /// The label of a new link.
    Label(String),
    /// The root that held the file of a copy or a move, and the file's path within it.
    DeliveredFrom(crate::Root, Vec<u8>),
    /// The same for a target. A move within the user's view has none, because it has a `rename` event.
    DeliveredTo(crate::Root, Vec<u8>),
    /// The `sub` of a person who signs on as an admin. Names can change, and two people can have had one.
    Subject(String),
}

impl Detail {
    /// Returns the size of an event's whole file, if a detail gives it.
    pub fn file_size(details: &[Detail]) -> Option<u64> {
        details.iter().find_map(|detail| match detail {
            Detail::Version(version) => Some(version.size),
            Detail::FileSize(size) => Some(*size),
            _ => None,
        })
    }

    /// Returns whether a download with these details was sent the whole file, alone or with earlier ones.
    pub fn completes_download(details: &[Detail]) -> bool {
        let is_whole = details.contains(&Detail::ReachedEnd(true)) && !details.contains(&Detail::Skipped);
        is_whole || details.contains(&Detail::Resumed)
    }

    /// Creates a [`Detail::Reason`] of at most 512 bytes.
    pub fn reason(error: impl ToString) -> Detail {
        let text = error.to_string();
        Detail::Reason(text[..text.floor_char_boundary(512)].to_owned())
    }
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
    /// An import run advanced.
    Import {
        source: Name,
        moment: RunTransition,
        counts: RunCounts,
    },
    File(Box<crate::FileEvent>),
    /// A node may have dropped `count` file events. This happens only below feature level `FULL_HISTORY`.
    FileEventsLost {
        count: u64,
    },
    Move {
        username: Username,
        moment: MoveTransition,
        from: String,
        to: String,
    },
    /// A session was open when its node's lease ended, so the events of its last file operations may be missing.
    FileEventsInDoubt {
        session: SessionId,
        username: Username,
        /// The time of the session's login.
        since: WallTime,
    },
    /// An import wrote a new user, who becomes visible at the run's [`RunTransition::Shown`].
    UserImported {
        username: Username,
        source: Name,
        changes: Vec<FieldChange>,
    },
    /// The undo of an import removed a user.
    UserImportUndone {
        username: Username,
        source: Name,
        changes: Vec<FieldChange>,
    },
    /// The hook call for the file event with the number `action` is no longer retried.
    ActionGivenUp {
        action: u64,
        reason: String,
    },
    /// An administrator queued `count` given-up hook calls again.
    ActionsResent {
        count: u64,
    },
    /// An administrator removed `count` given-up hook calls from the list.
    ActionsDismissed {
        count: u64,
    },
    /// An administrator removed an interrupted upload of `size` bytes.
    UploadRemoved {
        username: Username,
        /// The file name that the upload was meant for, without its folder.
        name: Vec<u8>,
        size: u64,
    },
    /// An event of a user's transfer quota or retention.
    Rules {
        username: Username,
        event: crate::command::RulesEvent,
    },
    Login(crate::command::LoginEvent),
    /// An outcome of the automation `name`.
    Automation {
        name: Name,
        report: Box<crate::OutcomeReport>,
    },
    Link {
        username: Username,
        id: crate::LinkId,
        event: crate::command::LinkEvent,
    },
    /// A file has arrived without a request of its user that names it: with its folder, from another user, or by
    /// `automation run`. It concerns one automation, or all.
    FileFound {
        automation: Option<Name>,
        file: Box<crate::FileEvent>,
    },
    /// The leader's clock was set back. The events before this one may have dates that have not come yet.
    ClockSetBack {
        by_ms: u64,
    },
}

impl EventKind {
    /// Returns the user that the event is about.
    pub fn username(&self) -> Option<&Username> {
        use EventKind::*;
        match self {
            UserCreated { username, .. }
            | UserUpdated { username, .. }
            | UserDeleted { username, .. }
            | UserImported { username, .. }
            | UserImportUndone { username, .. }
            | SessionOpened { username, .. }
            | SessionRefused { username, .. }
            | SessionCut { username, .. }
            | SessionClosed { username, .. }
            | FileEventsInDoubt { username, .. }
            | UploadRemoved { username, .. }
            | Rules { username, .. }
            | Link { username, .. }
            | Move { username, .. } => Some(username),
            Login(event) => event.username(),
            Automation { report, .. } => report.username.as_ref(),
            File(file) | FileFound { file, .. } => Some(&file.username),
            _ => None,
        }
    }

    /// Returns the changed fields of the event's record.
    pub fn changes(&self) -> &[FieldChange] {
        use EventKind::*;
        match self {
            UserCreated { changes, .. }
            | UserUpdated { changes, .. }
            | UserDeleted { changes, .. }
            | UserImported { changes, .. }
            | UserImportUndone { changes, .. }
            | RecordCreated { changes, .. }
            | RecordUpdated { changes, .. }
            | RecordDeleted { changes, .. } => changes,
            _ => &[],
        }
    }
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
    /// The source has become the owner of its users. This and the next one need no run.
    OwnsUsers,
    ReleasedUsers,
}
