//! The commands that the log holds. Each has a type here and a module under `apply`.

mod account;
mod automation;
mod bans;
mod cost;
mod directory;
mod files;
mod import;
mod login;
mod membership;
mod moves;
mod named;
mod node;
mod password;
mod portal;
mod rules;
mod session;
mod settings;
mod sign_on;
mod upload;
mod user;

pub use account::*;
pub use automation::*;
pub use bans::*;
pub use cost::{COMMAND_ROWS, ENTRY_ROWS};
pub use directory::*;
pub use files::*;
pub use import::*;
pub use login::*;
pub use membership::*;
pub use moves::*;
pub use named::*;
pub use node::*;
pub use password::*;
pub use portal::*;
pub use rules::*;
use serde::{Deserialize, Serialize};
pub use session::*;
pub use settings::*;
pub use sign_on::*;
pub use upload::*;
pub use user::*;

use crate::{AdminSpec, Epoch, FolderSpec, GroupSpec, LogTime, NodeId, RequestDigest, RequestId, RoleSpec, WallTime};

/// One log entry: a batch of commands from one or more nodes. It is stored as a version byte and postcard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's [`LogTime`]. Apply uses the larger of this and the state's.
    pub time: LogTime,
    /// The leader's wall clock.
    pub wall: WallTime,
    pub commands: Vec<Envelope>,
}

/// A command with its deduplication id and its actor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    pub id: CommandId,
    /// The originator, for events: `admin NAME from ADDRESS`, `admin token NAME from ADDRESS`, `node N` or `leader`.
    pub actor: String,
    pub command: Command,
}

/// The id by which apply deduplicates a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CommandId {
    /// An external caller's request. Its reply is retained in the bounded request table.
    Request(RequestId),
    /// A node's own command, with a sequence number that is unique under its current lease. The node has received the
    /// replies to all numbers below `answered_below`.
    Node { node: NodeId, epoch: Epoch, number: u64, answered_below: u64 },
    /// A command that is conditional or idempotent by itself (registration, renewals, expiry, storage adoption).
    Unnumbered,
    /// Like `Request`, but a different request under the same id is refused. Requires feature level [`MARKS_REQUESTS`].
    Marked { request: RequestId, mark: RequestDigest },
}

/// A proposed change to the replicated state.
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
    ChangeOfRole(TenantChange),
    Note(Note),
    ChangeOfRoleSeen(InspectedTenantChange),
    /// Raises the feature level. It is proposed once all members support that level.
    RaiseFeatureLevel(u32),
    UpgradePassword(UpgradePassword),
    BeginRun(BeginRun),
    AdvanceRun(AdvanceRun),
    Files(FilesCommand),
    WithFilesystem(WithFilesystem),
    Move(MoveCommand),
    RemoveUpload(RemoveUpload),
    Rules(RulesCommand),
    Directory(DirectoryCommand),
    Ban(BanCommand),
    /// Passes a change of this group on to its next members.
    UpdateMembers(crate::Name),
    Login(LoginCommand),
    ReleaseHome(ReleaseHome),
    PutAutomation(Box<Put<crate::AutomationSpec>>),
    DeleteAutomation(Delete),
    Automation(Box<AutomationCommand>),
    Portal(Box<PortalCommand>),
    /// Records that a node has sent a whole backup.
    BackupSaved,
    /// A node reports which copy of a storage it has opened.
    StorageOpened {
        name: crate::StorageName,
        copy_id: u64,
    },
    /// Takes a user from the source that owns it, and leaves it to the admins.
    TakeOverUser(crate::Username),
    SettleLeftovers(SettleLeftovers),
    RemoveMember(RemoveMember),
    /// Admits a node that has proven the join secret and its own key to the proposer.
    AdmitWithSecret(NewNode),
    SignOn(Box<SignOnCommand>),
}
