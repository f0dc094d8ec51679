//! Commands: what the log holds. One struct per verb, applied by one file per verb.

mod account;
mod cost;
mod files;
mod import;
mod kept;
mod level;
mod membership;
mod moves;
mod node;
mod password;
mod session;
mod settings;
mod upload;
mod user;

pub use account::*;
pub use cost::{COMMAND_ROWS, ENTRY_ROWS};
pub use files::*;
pub use import::*;
pub use kept::*;
pub use membership::*;
pub use moves::*;
pub use node::*;
pub use password::*;
use serde::{Deserialize, Serialize};
pub use session::*;
pub use settings::*;
pub use upload::*;
pub use user::*;

use crate::{AdminSpec, Epoch, FolderSpec, GroupSpec, LogTime, NodeId, RequestId, RequestMark, RoleSpec, WallTime};

/// One log entry: commands of one or many nodes, grouped. Stored as a version byte and postcard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's count, see `LogTime`; apply takes the larger of this and the state's.
    pub time: LogTime,
    /// The leader's wall clock.
    pub wall: WallTime,
    pub commands: Vec<Envelope>,
}

/// A command with the id under which it is taken once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    pub id: CommandId,
    /// Who asked, for events: `admin NAME from ADDRESS`, `admin token NAME from ADDRESS`, `node N`, `leader`.
    pub actor: String,
    pub command: Command,
}

/// What makes a command be taken once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CommandId {
    /// An outside caller's: replies are kept in the bounded request table.
    Request(RequestId),
    /// A node's own, numbered within its epoch; the node has the answers of all numbers below `answered_below`.
    Node { node: NodeId, epoch: Epoch, number: u64, answered_below: u64 },
    /// A command that is conditional or idempotent by itself (registration, renewals, expiry, storage adoption).
    Unnumbered,
    /// As `Request`, and another request under the same id is refused. From the feature level `MARKS_REQUESTS` on.
    Marked { request: RequestId, mark: RequestMark },
}

/// Everything that can be decided by the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    InitCluster(InitCluster),
    PutNode(PutNode),
    RegisterNode(RegisterNode),
    Renew(Renew),
    Expire(Expire),
    CreateUser(CreateUser),
    UpdateUser(UpdateUser),
    ReplaceUser(ReplaceUser),
    DeleteUser(DeleteUser),
    OpenSession(OpenSession),
    AddSlot(AddSlot),
    CloseSession(CloseSession),
    KillSession(KillSession),
    PutSecret(PutSecret),
    PutToken(PutToken),
    DeleteToken(DeleteToken),
    AdoptStorage(AdoptStorage),
    MarkerWritten(MarkerWritten),
    Account(AccountCommand),
    PutAdmin(Put<AdminSpec>),
    DeleteAdmin(Delete),
    PutGroup(Put<GroupSpec>),
    DeleteGroup(Delete),
    PutFolder(Put<FolderSpec>),
    DeleteFolder(Delete),
    PutRole(Put<RoleSpec>),
    DeleteRole(Delete),
    IssueToken(IssueToken),
    PutApiKey(PutApiKey),
    MakeJoinToken(MakeJoinToken),
    AdmitNode(AdmitNode),
    RemoveNode(RemoveNode),
    ResealSecrets(ResealSecrets),
    ChangeOfRole(ChangeOfRole),
    Note(Note),
    ChangeOfRoleSeen(ChangeOfRoleSeen),
    /// Proposed once all members know what apply does at that level.
    RaiseFeatureLevel(u32),
    UpgradePassword(UpgradePassword),
    BeginRun(BeginRun),
    AdvanceRun(AdvanceRun),
    Files(FilesCommand),
    WithFilesystem(WithFilesystem),
    Move(MoveCommand),
}

/// The highest feature level that this program knows.
pub const FEATURE_LEVEL: u32 = 8;
/// From this level on the log has a note of each upload that replaces a file.
pub const REPLACEMENTS: u32 = 8;
/// From this level on nodes ask for scans that find the changes of other programs.
pub const RECOUNTS: u32 = 8;
/// From this level on an import that disables a user keeps the edits that were made by hand.
pub const KEEPS_EDITS: u32 = 8;
/// From this level on a user's files may be moved.
pub const MOVES: u32 = 7;
/// From this level on a user that an import took over can be put back after any number of runs.
pub(crate) const KEEPS_TAKEN_OVER: u32 = 7;
/// From this level on a user may have a storage of its own.
pub const FILESYSTEMS: u32 = 6;
/// From this level on requests are marked, and their replies are kept for a time as well as by number.
pub const MARKS_REQUESTS: u32 = 3;
/// From this level on all nodes take what people bring from other servers: hashes, names, host keys, whole tables.
pub const IMPORTS: u32 = 4;
