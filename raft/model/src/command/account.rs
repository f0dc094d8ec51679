//! Account commands: grants, settlements, recalls, credits, fences and scans (protocol sections 4 to 7).

use serde::{Deserialize, Serialize};

use crate::{
    AccountId, Amount, CreditedInode, Epoch, Limits, LogIndex, NodeId, OpenUpload, UploadOrder, Username, WalkTotals,
};

/// A command on a quota account.
///
/// `Grant`, `Settle`, `Answer`, `WaiterUpdate`, `Confirm`, `ScanConfirm`, `ScanReport` and `Upload` need a
/// `CommandId::Node`, and act for that node's epoch. The others are conditional or idempotent by themselves.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AccountCommand {
    Grant(Grant),
    Settle(Settle),
    Answer(RecallAnswer),
    WaitOver(WaiterUpdate),
    Confirm(ConfirmLimited),
    SettleDead(SettleDead),
    Fenced(FenceReport),
    Inspected(RootInspection),
    ScanBegin(ScanBegin),
    ScanCommit(ScanCommit),
    ScanConfirm(ScanSettlement),
    ScanWalked(ScanWalked),
    ScanReport(ScanSettlement),
    ScanGiveUp(ScanGiveUp),
    /// An administrator's request for a scan.
    WantScan {
        account: AccountId,
        /// Skips the wait for dead epochs' processes that may still write. Their in-place writes during the scan are
        /// not counted.
        force: bool,
    },
    /// A command about an upload. `session` is the session's number in the sender's epoch.
    Upload {
        session: u64,
        command: super::UploadCommand,
    },
    /// Removes the account's expired upload notes. The scan that follows removes their files.
    ExpireUploads(AccountId),
    /// A node's request for a scan that does not wait until the account is idle (protocol rule 7.4).
    Recount {
        account: AccountId,
        cause: RecountCause,
    },
}

/// The reason to suspect that another program has changed a home.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RecountCause {
    Refusal,
    BelowZero,
    UncreditedRemoval,
    Schedule,
}

/// Requests quota (protocol rule 4.2).
///
/// If `need` does not fit, the request becomes a waiter. With a zero `need` it never waits, and gets the available part
/// of `ahead`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Grant {
    pub account: AccountId,
    pub username: Username,
    /// The user's creation index. That user's current limits apply.
    pub incarnation: LogIndex,
    pub need: Amount,
    /// The quota wanted beyond `need`. Apply grants less when quota is short, and none while an upload waits.
    pub ahead: Amount,
    /// The quota that the upload already holds.
    pub holds: Amount,
    /// `None` while the upload holds no quota or its session's buffer is full.
    pub order: Option<UploadOrder>,
}

/// One account's part of a settlement. All amounts are deltas since the previous settlement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AccountSettlement {
    pub account: AccountId,
    /// The holder's `since`. A settlement for an earlier holder changes no count and marks the account.
    pub since: LogIndex,
    /// Grants spent on published files, by the grant's limits. They turn from outstanding into used.
    pub spent: Vec<(Limits, Amount)>,
    /// Unspent grants that return to the account.
    pub returned: Vec<(Limits, Amount)>,
    /// Usage stored without a grant, in an account without a limit.
    pub reported: Amount,
    pub credits: Vec<CreditItem>,
    /// The node has now settled every credit that it measured before it applied this index.
    pub settled_through: LogIndex,
    /// Marks the account for an over-count that cannot be credited, such as an in-place shrink or an unmeasured
    /// capture.
    pub mark: bool,
    /// Whether a file or folder was renamed, shrunk in place, or removed while open on this node since the previous
    /// settlement. A concurrent walk may have missed stored data.
    pub disturbed: bool,
    /// The numbers of the `Grant` commands whose outcome the node has handled. A refused one is listed only after its
    /// quota was returned.
    pub seen: Vec<u64>,
}

/// A removed or replaced file that was captured, synced and measured (protocol rule 6.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CreditItem {
    pub amount: Amount,
    pub inode: CreditedInode,
    /// The node's applied index when it measured the file.
    pub measured: LogIndex,
}

/// One node's settlements for up to [`MAX_SETTLED_ACCOUNTS`] accounts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Settle {
    pub accounts: Vec<AccountSettlement>,
}

pub const MAX_SETTLED_ACCOUNTS: usize = 128;
/// The maximum number of credits per account in one command.
pub const MAX_CREDITS: usize = 512;
/// The maximum number of uploads in one recall answer. A node with more sums up the youngest.
pub const MAX_LISTED_UPLOADS: usize = 512;

/// A node's answer to a recall. It settles, returns all unspent grants and lists the unpublished uploads (protocol rule
/// 5.1).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RecallAnswer {
    pub settlement: AccountSettlement,
    /// The node's applied index when it began the answer.
    pub begun: LogIndex,
    pub uploads: Vec<OpenUpload>,
}

/// A node's update about one of its waiters. It also makes apply re-evaluate all waiters, as is needed after an epoch
/// ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WaiterUpdate {
    pub account: AccountId,
    /// The number of the `Grant` command.
    pub number: u64,
    /// The 10 s wait has expired.
    pub time_over: bool,
    /// The session's buffer is full, so the upload counts as the youngest from now on.
    pub buffer_full: bool,
    /// The request is abandoned, so the waiter is removed.
    pub gone: bool,
}

/// A node's confirmation that it now spends only grants, and has reported all other usage (protocol rule 4.4).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ConfirmLimited {
    pub settlement: AccountSettlement,
    /// The account's `limited_since` that this confirms.
    pub limited_since: LogIndex,
    /// The amount that unpublished uploads wrote without a grant. It becomes an outstanding grant.
    pub held: Amount,
}

/// The final settlement of a process that outlived its lease. All its jobs have returned, and its staged files are
/// removed (protocol rule 7.1).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SettleDead {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
    pub since: LogIndex,
    /// All usage that the holder ever published or reported. Apply subtracts the earlier settlements.
    pub total: Amount,
    pub credits: Vec<CreditItem>,
    pub mark: bool,
}

/// Reports that a dead epoch's staging folder is permanently removed (protocol rule 8.5).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FenceReport {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
}

/// Reports the usage that a root had before its first use. Only the first report counts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RootInspection {
    pub account: AccountId,
    pub found: Amount,
    /// The files were not counted, because the account has no limit. It needs a scan.
    pub uncounted: bool,
}

/// Begins a scan, which `node` runs in `epoch`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanBegin {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
    /// Skips the wait until each dead epoch's process has settled or is known to be gone.
    pub force: bool,
    /// Allows the account to be in use. Its nodes confirm before the walk and report after it (protocol rule 7.3).
    pub live: bool,
}

/// A node's settlement for a live scan. It either confirms the scan, or reports all usage stored since the
/// confirmation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanSettlement {
    /// Index of the `ScanBegin`.
    pub begun: LogIndex,
    pub settlement: AccountSettlement,
}

/// Reports a live scan's walk. It began after the barrier, and covered staging, the tree and staging again, in that
/// order.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanWalked {
    pub account: AccountId,
    /// Index of the `ScanBegin`.
    pub begun: LogIndex,
    pub walked: WalkTotals,
}

/// Abandons a scan without a result. The scanning node sends it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanGiveUp {
    pub account: AccountId,
    /// Index of the last `ScanBegin`.
    pub begun: LogIndex,
    /// A human-readable reason of at most [`MAX_REASON`] bytes.
    pub reason: String,
}

pub const MAX_REASON: usize = 512;

/// The result of a scan of an idle account.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanCommit {
    pub account: AccountId,
    /// Index of the `ScanBegin`.
    pub begun: LogIndex,
    pub found: Amount,
}
