//! Commands that reserve and return quota, report usage, and recount an account's files (protocol sections 4 to 7).

use serde::{Deserialize, Serialize};

use crate::{
    AccountId, Amount, CreditedInode, Epoch, Limits, LogIndex, NodeId, OpenUpload, UploadOrder, Username, WalkTotals,
};

/// A command on a quota account.
///
/// `Grant`, `Settle`, `Answer`, `WaitOver`, `Confirm`, `ScanConfirm`, `ScanReport`, `Upload` and `Visit` must be sent
/// with a `CommandId::Node`, which names the node and lease that they act for. The other commands are conditional or
/// idempotent, and so are safe to repeat.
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
        /// Starts the scan even if a node that lost its lease may still be writing. Such writes to existing files
        /// during the scan are not counted.
        force: bool,
    },
    /// A command about an upload. `session` is the number in the `SessionId` of the uploading session, which runs on
    /// the sending node.
    Upload {
        session: u64,
        command: super::UploadCommand,
    },
    /// Forgets the account's interrupted uploads that were not resumed in time. The scan that follows deletes their
    /// partial files.
    ExpireUploads(AccountId),
    /// A node's request for a scan that does not wait until the account is idle (protocol rule 7.4).
    Recount {
        account: AccountId,
        cause: RecountCause,
    },
    /// A session's command in the account of a folder. `session` is the number in its `SessionId`.
    Visit {
        session: u64,
        account: AccountId,
        step: VisitStep,
    },
}

/// A step of a session's use of a folder's account (protocol rule 17.4).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum VisitStep {
    Enter,
    /// Ends the visit that the `Enter` with this number began. The node has settled its usage before.
    Leave(u64),
    Upload(super::UploadCommand),
}

/// The reason to suspect that another program has changed a home.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RecountCause {
    Refusal,
    BelowZero,
    UncreditedRemoval,
    Schedule,
}

/// A node's request to reserve quota (protocol rule 4.2).
///
/// If `need` does not fit, the request waits in the account's queue. If `need` is zero, it never waits, and gets as
/// much of `ahead` as is available.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Grant {
    pub account: AccountId,
    pub username: Username,
    /// The log index at which the user was created. It identifies the user whose current limits apply.
    pub incarnation: LogIndex,
    pub need: Amount,
    /// Extra quota to reserve for future writes, beyond `need`. The node gets less when quota is short, and none while
    /// an upload is waiting for quota.
    pub ahead: Amount,
    /// The quota that the upload already holds.
    pub holds: Amount,
    /// The upload's age, which sets its priority when quota is short. `None`, the lowest priority, while the upload
    /// holds no quota or its session's buffer is full.
    pub order: Option<UploadOrder>,
}

/// A node's usage report (settlement) for one account. All amounts are changes since its previous report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AccountSettlement {
    pub account: AccountId,
    /// The `Holder::since` of the node's record in the account. If it no longer matches, the report is stale and only
    /// flags the account for a scan.
    pub since: LogIndex,
    /// Reserved quota that stored files now use, grouped by the limits under which it was reserved.
    pub spent: Vec<(Limits, Amount)>,
    /// Reserved quota that the node returns unused, grouped by the limits under which it was reserved.
    pub returned: Vec<(Limits, Amount)>,
    /// The usage that the node added without reserving quota, because the account had no limit.
    pub reported: Amount,
    pub credits: Vec<CreditItem>,
    /// With this report, the node has reported every removed file whose size it read before it applied this log index.
    pub settled_through: LogIndex,
    /// Flags the account for a scan, because space was freed that the node cannot refund. For example, a file was
    /// truncated, or removed without its size being read.
    pub mark: bool,
    /// Whether this node renamed a file or folder, truncated a file or removed an open file since its previous report.
    /// A concurrent scan may then have missed stored data.
    pub disturbed: bool,
    /// The numbers of the `Grant` commands whose outcome the node has handled, so that the account can forget them. A
    /// refused request is listed only after its upload has returned its quota.
    pub seen: Vec<u64>,
}

/// The quota refund for one removed or replaced file. The node has moved the file to its staging folder, synced that
/// change and read the file's size (protocol rule 6.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CreditItem {
    pub amount: Amount,
    pub inode: CreditedInode,
    /// The node's applied index when it measured the file.
    pub measured: LogIndex,
}

/// One node's usage reports for up to [`MAX_SETTLED_ACCOUNTS`] quota accounts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Settle {
    pub accounts: Vec<AccountSettlement>,
}

pub const MAX_SETTLED_ACCOUNTS: usize = 128;
/// The maximum number of removed files that one command may report for an account.
pub const MAX_CREDITS: usize = 512;
/// The maximum number of uploads listed in one [`RecallAnswer`]. A node with more merges the youngest into one item.
pub const MAX_LISTED_UPLOADS: usize = 512;

/// A node's answer to the request to return unused quota (a recall). It reports the node's usage, returns all unused
/// reservations and lists the unfinished uploads (protocol rule 5.1).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RecallAnswer {
    pub settlement: AccountSettlement,
    /// The last log index that the node had applied when it began to prepare this answer.
    pub begun: LogIndex,
    pub uploads: Vec<OpenUpload>,
}

/// A node's update to one of its waiting quota requests. It also causes all waiting requests of the account to be
/// re-evaluated, which is needed after a node loses its lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WaiterUpdate {
    pub account: AccountId,
    /// The number of the `Grant` command.
    pub number: u64,
    /// Whether the upload's wait for quota has reached its timeout of 10 s.
    pub time_over: bool,
    /// The session's buffer is full, so from now on the upload has the lowest priority for quota.
    pub buffer_full: bool,
    /// Whether the node has abandoned the quota request. If so, the request is removed from the account's queue.
    pub gone: bool,
}

/// A node's confirmation that it enforces a newly set quota limit. It has reported its earlier writes, and now reserves
/// quota before it writes (protocol rule 4.4).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ConfirmLimited {
    pub settlement: AccountSettlement,
    /// The account's `limited_since` that this confirms.
    pub limited_since: LogIndex,
    /// The amount that unfinished uploads wrote before the limit was set. It becomes quota reserved by the node.
    pub held: Amount,
}

/// The final usage report of a process that lost its lease but is still running. All its file operations have ended,
/// and its unfinished uploads are deleted (protocol rule 7.1).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SettleDead {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
    pub since: LogIndex,
    /// The total usage that the node added to the account, including the part that it has already reported. That part
    /// is not counted again.
    pub total: Amount,
    pub credits: Vec<CreditItem>,
    pub mark: bool,
}

/// Reports that the staging folder of an ended lease is permanently removed, so that its node cannot complete an upload
/// (protocol rule 8.5).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FenceReport {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
}

/// Reports the size of the files that were in a home folder before its first use. Only the first report counts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RootInspection {
    pub account: AccountId,
    pub found: Amount,
    /// The folder has files, but they were not counted because the account has no limit. A later scan must count them.
    pub uncounted: bool,
}

/// Begins a scan, which recounts the files of a quota account. `node` runs the scan under its lease `epoch`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanBegin {
    pub account: AccountId,
    pub node: NodeId,
    pub epoch: Epoch,
    /// Starts the scan even if a node that lost its lease may still be writing.
    pub force: bool,
    /// Lets sessions use the account during the scan. Their nodes then report their usage before and after the
    /// directory walk (protocol rule 7.3).
    pub live: bool,
}

/// A node's usage report during the scan of an account that is in use. The node sends one to confirm the scan's start,
/// and another after the directory walk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanSettlement {
    /// The log index of the [`ScanBegin`] command that started this scan.
    pub begun: LogIndex,
    pub settlement: AccountSettlement,
}

/// Reports the totals of the directory walk in an account that is in use. The walk began after all nodes confirmed the
/// scan. It covered the staging folders, the home folder and the staging folders again, in that order.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanWalked {
    pub account: AccountId,
    /// The log index of the [`ScanBegin`] command that started this scan.
    pub begun: LogIndex,
    pub walked: WalkTotals,
}

/// Abandons a scan without a result. The scanning node sends it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanGiveUp {
    pub account: AccountId,
    /// The log index of the account's latest [`ScanBegin`] command.
    pub begun: LogIndex,
    /// A human-readable reason of at most [`MAX_REASON`] bytes.
    pub reason: String,
}

pub const MAX_REASON: usize = 512;

/// The result of a scan of an idle account.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScanCommit {
    pub account: AccountId,
    /// The log index of the [`ScanBegin`] command that started this scan.
    pub begun: LogIndex,
    pub found: Amount,
}
