//! Apply's replies: the output of an accepted command, or a refusal with its details.

use serde::{Deserialize, Serialize};

use crate::{Amount, Epoch, Limits, LogIndex, LogTime, Name, NodeId, SessionId, StorageName, Username, WallTime};

pub type Reply = Result<CommandOutput, Refusal>;

/// The output of an accepted command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandOutput {
    /// The command was applied. The value is the affected record's revision, if there is such a record.
    Revision(LogIndex),
    Registered {
        epoch: Epoch,
    },
    Opened {
        session: SessionId,
    },
    /// The command revoked access. `nodes` lists the nodes with affected sessions, which must confirm that they enforce
    /// the change.
    Revoked {
        revision: LogIndex,
        nodes: Vec<NodeId>,
    },
    /// A node was admitted, by this command or by an earlier one with the same key.
    Admitted {
        node: NodeId,
    },
    /// There was nothing to do. The state was already as requested, or a later entry superseded the leader's command.
    Nothing,
    Account(AccountOutput),
    /// An import could not create this user. The users before it in the batch were created, in hidden form.
    StagedUpTo {
        username: Username,
        why: String,
    },
    /// The size of a node's new share of a transfer quota. It is 0 if too little is free.
    TransferShare(u64),
}

/// The output of an accepted account command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountOutput {
    Nothing,
    /// Quota was granted at this index, under these limits.
    Granted {
        index: LogIndex,
        limits: Limits,
        amount: Amount,
    },
    /// The requested quota is not available yet. The outcome will appear in `Account::waiters`, under this command's
    /// number.
    Waiting,
    Settled,
    ScanBegun {
        begun: LogIndex,
    },
    Scanned {
        used: Amount,
    },
}

/// An existing session that is listed when a login is refused at the user's session limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotHolder {
    pub session: SessionId,
    pub remote: String,
    pub opened_at: LogTime,
    pub opened_wall: WallTime,
    pub slots: u32,
}

/// The reason why apply refused a command. This attempt made no change. See also [`Refusal::is_definite`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("the cluster is already initialised as {cluster_id}")]
    AlreadyInitialised { cluster_id: String },
    #[error("the cluster is not initialised")]
    NotInitialised,
    #[error("user {username} does not exist")]
    UserNotFound { username: Username },
    #[error("user {username} already exists")]
    UserExists { username: Username },
    #[error("user {username} is disabled")]
    UserDisabled { username: Username },
    #[error("user {username} expired")]
    UserExpired { username: Username },
    #[error("user {username} has changed since the credential was verified")]
    UserChanged { username: Username },
    #[error("revision is {actual}, not {expected}: read the record again and repeat the change on it")]
    RevisionMismatch { expected: LogIndex, actual: LogIndex },
    #[error("{username} has {in_use} of {max_sessions} sessions")]
    SessionLimitReached { username: Username, max_sessions: u32, in_use: u32, holders: Vec<SlotHolder> },
    #[error("session {session} does not exist or has ended")]
    SessionNotFound { session: SessionId },
    #[error("session {session} was closed before it was opened")]
    SessionClosedBefore { session: SessionId },
    #[error("node {node} does not exist")]
    NodeNotFound { node: NodeId },
    #[error("node {node}: epoch {epoch} has ended or was never its own")]
    StaleEpoch { node: NodeId, epoch: Epoch },
    #[error("node {node}: its last epoch is {actual}, not {replaces}")]
    RegistrationOvertaken { node: NodeId, replaces: Epoch, actual: Epoch },
    #[error("another registration is in the same log entry: retry")]
    RegistrationCollided,
    #[error(
        "this request id is older than those that are remembered, so it is not known whether its change was made: look what is \
         there, then take a new id. If the id is new: is the clock right where it was made?"
    )]
    RequestExpired,
    #[error("request id lies more than five minutes ahead of the cluster: is the clock right where it was made?")]
    RequestFromFuture,
    #[error("command {number} is answered already and its reply is no longer kept")]
    NumberForgotten { number: u64 },
    #[error("command {number} lies more than {window} numbers above the answered ones: repeat it later")]
    NumberTooFar { number: u64, window: u64 },
    #[error("node {node}: start {start} lies before its last registered start {registered}")]
    StartWentBack { node: NodeId, start: u64, registered: u64 },
    #[error("{name} already exists")]
    NameExists { name: String },
    #[error("{name} does not exist")]
    NameNotFound { name: String },
    #[error("{name} is referenced by {by}: remove that reference first")]
    InUse { name: String, by: String },
    #[error("storage {name} is already adopted with id {storage_id}")]
    StorageKnown { name: StorageName, storage_id: String },
    #[error("root {root} overlaps with {other}, and one of them has a quota")]
    RootOverlaps { root: String, other: String },
    #[error("{0}")]
    Membership(#[from] MembershipRefusal),
    #[error("account refusal: {0}")]
    Account(AccountRefusal),
    #[error("invalid: {0}")]
    Invalid(String),
    #[error("home_dir: {home} does not belong to role {role}: {why}")]
    HomeOfOthers { role: Name, home: String, why: String },
    #[error("this request id was used before, for another change: nothing was done; take a new id for each change")]
    RequestReused,
    #[error("{0}")]
    Import(#[from] ImportRefusal),
    #[error("{0}")]
    Move(#[from] MoveRefusal),
}

/// The reason why a move command, or a command that conflicts with a move, was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MoveRefusal {
    #[error("no files of {username} are being moved")]
    NotMoving { username: Username },
    #[error("a move of the files of {username} is in the way: wait for its end, or cancel it")]
    Moving { username: Username },
    #[error("{home} is also in use through the home {other}: a move needs exclusive use of both homes")]
    Shared { home: String, other: String },
    #[error("{most} moves are open already: wait until one has ended")]
    TooMany { most: u32 },
    #[error("{username} has the new home already: only the removal of the old files can be stopped, by keeping them")]
    Switched { username: Username },
    #[error("the files are being moved to another storage: try again in a few minutes")]
    Locked,
    #[error("the move was changed, or another node runs it")]
    Overtaken,
}

/// The reason why an import step, or a command that conflicts with an import, was refused. `name` is the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ImportRefusal {
    #[error(
        "a run of {name} is open: finish it with `flotilla import apply` and its plan, or end it with `flotilla import undo {name}`"
    )]
    RunOpen { name: Name },
    #[error("{name} was imported or undone since this plan was made: make a new plan")]
    Overtaken { name: Name },
    #[error("the run is still staging: {staged} of its {of} new users are staged")]
    NotShown { staged: u64, of: u64 },
    #[error("user {username} is being imported from {name}: see `flotilla import list`")]
    BeingImported { username: Username, name: Name },
    #[error("a cluster has at most {most} sources: import under the name of an existing one")]
    TooManySources { most: u32 },
}

impl Refusal {
    /// Returns whether the command certainly had no effect. Returns `false` if an earlier attempt may have been applied
    /// and its reply is no longer stored.
    pub fn is_definite(&self) -> bool {
        !matches!(self, Refusal::RequestExpired | Refusal::NumberForgotten { .. })
    }
}

/// The reason why a node was not admitted, registered or removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MembershipRefusal {
    #[error(
        "this join token is not known here: it is another cluster's, or has expired; make one with `flotilla cluster token`"
    )]
    UnknownToken,
    #[error("this join token has expired: make a new one with `flotilla cluster token`")]
    TokenExpired,
    #[error("this join token was used for node {node} already: make a new one with `flotilla cluster token`")]
    TokenUsed { node: NodeId },
    #[error(
        "node {node} has the name {name} already: give another name, or remove that node first (`flotilla cluster remove {node}`)"
    )]
    NameTaken { name: String, node: NodeId },
    #[error(
        "node {node} has the peer address {address} already: give another address, or remove that node first (`flotilla cluster remove {node}`)"
    )]
    AddressTaken { address: String, node: NodeId },
    #[error(
        "this key belongs to node {node} already: start that node instead of joining, or join with an empty data folder"
    )]
    KeyTaken { node: NodeId },
    #[error("a cluster has at most {most} nodes")]
    TooManyNodes { most: u32 },
    #[error(
        "node {node} was removed from the cluster and never comes back under that number: empty its data folder and join with a new token"
    )]
    Removed { node: NodeId },
    #[error("node {node} is the last one: a cluster needs at least one node")]
    LastNode { node: NodeId },
    #[error(
        "without node {node} only {alive} of {members} members would be alive, and that is no majority: start the stopped nodes, \
         or join another one, before you remove this one; if a majority is lost for good run `flotilla cluster recover` on a \
         node that is left"
    )]
    NoMajority { node: NodeId, alive: u32, members: u32 },
    #[error(
        "node {node} has another store than the one it registered with: it was wiped or replaced; remove it (`flotilla cluster remove {node}`) and join with a new token"
    )]
    OtherStore { node: NodeId },
}

/// The reason why an account command was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum AccountRefusal {
    #[error("account does not exist")]
    NotFound,
    #[error("no session of this node uses the account")]
    NoSession,
    #[error("user was deleted or made anew")]
    UserGone,
    #[error("too many uploads wait for room in this account")]
    TooManyWaiting,
    #[error("a command of a node must carry its number")]
    Unnumbered,
    #[error("too many parts in one command")]
    TooLarge,
    #[error("amounts of a command must not be negative")]
    Negative,
    #[error("account is in use: a scan waits until it is idle")]
    InUse,
    #[error("node {node}: epoch {epoch} has ended but is not fenced")]
    Unfenced { node: NodeId, epoch: Epoch },
    #[error("node {node}: epoch {epoch} has ended, its process has neither settled nor is known to be gone")]
    MayStillWrite { node: NodeId, epoch: Epoch },
    #[error(
        "{count} ended node epochs wait in this account for their fence or scan: look at the storages of the nodes"
    )]
    TooManyEnded { count: u64 },
    #[error("another scan is under way on node {node}")]
    ScanUnderWay { node: NodeId },
    #[error("the scan was overtaken: the account was used since it began")]
    ScanOvertaken,
    #[error("not every node that uses the account has confirmed the scan")]
    ScanUnconfirmed,
    #[error("the lease of node {node} ended during the scan: what it stored meanwhile is not known")]
    EndedDuringScan { node: NodeId },
    #[error("another session has taken or ended the upload")]
    UploadTaken,
    #[error("the room of the file cannot be lent now")]
    NotLent,
    #[error("a session may still write the upload: end the session, or start or remove its node if that is down")]
    UploadInUse,
    #[error("the user has not mounted the folder")]
    NotMounted,
    #[error("the session uses too many folders")]
    TooManyVisits,
}
