//! Quota accounts, each of which tracks the usage of one root (protocol sections 4 to 7).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Add, AddAssign, Neg, Sub, SubAssign};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{AccountId, CreditedInode, Epoch, LogIndex, NodeId, Root, Username, WallTime};

/// A number of bytes and files. Both are signed, because usage may fall below zero while reports overtake each other.
/// Negative usage is displayed as 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Amount {
    pub bytes: i64,
    pub files: i64,
}

impl Amount {
    pub const ZERO: Amount = Amount { bytes: 0, files: 0 };

    pub fn new(bytes: i64, files: i64) -> Self {
        Amount { bytes, files }
    }
    /// Converts the sizes in a client's request. Huge values saturate, and so never fit a limit.
    pub fn of(bytes: u64, files: u64) -> Self {
        Amount { bytes: clamp(bytes), files: clamp(files) }
    }
    pub fn is_zero(self) -> bool {
        self == Amount::ZERO
    }
    /// Returns whether either dimension is above zero.
    pub fn is_positive(self) -> bool {
        self.bytes > 0 || self.files > 0
    }
    pub fn is_negative(self) -> bool {
        self.bytes < 0 || self.files < 0
    }
    /// Returns whether both dimensions are within `other`.
    pub fn fits(self, other: Amount) -> bool {
        self.bytes <= other.bytes && self.files <= other.files
    }
    /// Returns the minimum in each dimension.
    pub fn min_each(self, other: Amount) -> Amount {
        Amount { bytes: self.bytes.min(other.bytes), files: self.files.min(other.files) }
    }
    /// Returns the maximum in each dimension.
    pub fn max_each(self, other: Amount) -> Amount {
        Amount { bytes: self.bytes.max(other.bytes), files: self.files.max(other.files) }
    }
    pub fn at_least_zero(self) -> Amount {
        self.max_each(Amount::ZERO)
    }
}

fn clamp(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

impl Add for Amount {
    type Output = Amount;
    fn add(self, other: Amount) -> Amount {
        Amount { bytes: self.bytes.saturating_add(other.bytes), files: self.files.saturating_add(other.files) }
    }
}
impl Sub for Amount {
    type Output = Amount;
    fn sub(self, other: Amount) -> Amount {
        Amount { bytes: self.bytes.saturating_sub(other.bytes), files: self.files.saturating_sub(other.files) }
    }
}
impl Neg for Amount {
    type Output = Amount;
    fn neg(self) -> Amount {
        Amount::ZERO - self
    }
}
impl AddAssign for Amount {
    fn add_assign(&mut self, other: Amount) {
        *self = *self + other;
    }
}
impl SubAssign for Amount {
    fn sub_assign(&mut self, other: Amount) {
        *self = *self - other;
    }
}
impl std::iter::Sum for Amount {
    fn sum<I: Iterator<Item = Amount>>(amounts: I) -> Amount {
        amounts.fold(Amount::ZERO, Add::add)
    }
}

/// A user's quota limits, where `i64::MAX` means unlimited. Each grant is tagged with the limits it was issued under.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Limits {
    pub bytes: i64,
    pub files: i64,
}

impl Limits {
    pub const NONE: Limits = Limits { bytes: i64::MAX, files: i64::MAX };

    /// Converts a user record's fields, where 0 means unlimited.
    pub fn of(quota_size: u64, quota_files: u64) -> Self {
        let limit = |value| if value == 0 { i64::MAX } else { clamp(value) };
        Limits { bytes: limit(quota_size), files: limit(quota_files) }
    }
    pub fn is_none(self) -> bool {
        self == Limits::NONE
    }
    /// Returns whether a user with these limits may spend a grant issued under `tag` (protocol rule 4.2).
    pub fn may_spend(self, tag: Limits) -> bool {
        tag.bytes <= self.bytes && tag.files <= self.files
    }
    /// Returns the quota that remains after `taken`. Unlimited dimensions stay unlimited.
    pub fn room(self, taken: Amount) -> Amount {
        let left = |limit: i64, taken: i64| if limit == i64::MAX { i64::MAX } else { limit.saturating_sub(taken) };
        Amount { bytes: left(self.bytes, taken.bytes), files: left(self.files, taken.files) }
    }
}

impl crate::User {
    /// Returns this user's quota limits.
    pub fn limits(&self) -> Limits {
        Limits::of(self.quota_size, self.quota_files)
    }
}

/// The age of an upload, where smaller is older (protocol rule 5.1).
///
/// Uploads sort by the index of the first grant that they spent from, then by node and local number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct UploadOrder {
    pub grant: LogIndex,
    pub node: NodeId,
    pub number: u64,
}

/// A node's unpublished upload in its answer to a recall.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OpenUpload {
    pub order: UploadOrder,
    /// The quota that the upload holds.
    pub room: Amount,
    /// The upload has failed, and its quota is about to be returned.
    pub failed: bool,
}

/// A node's latest answer to a recall, which lists its unpublished uploads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The node's applied index when it began the answer.
    pub begun: LogIndex,
    pub uploads: Vec<OpenUpload>,
}

/// One epoch's share of an account: its sessions, its grants and its latest recall answer.
///
/// After the epoch ends, the holder remains until it is settled and fenced, or until a scan. Its outstanding grants
/// then bound the dead epoch's possible spending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The index of the open that created this holder. It distinguishes holders of the same epoch.
    pub since: LogIndex,
    /// The process's start number. Once the node registers a later one, no thread of this holder is running.
    pub start: u64,
    pub sessions: u32,
    /// The grants that are neither settled nor returned, by the limits that they were issued under.
    pub outstanding: BTreeMap<Limits, Amount>,
    /// All usage that this holder has settled or reported. It is subtracted from the total in a dead epoch's final
    /// settlement, so that nothing counts twice.
    pub settled_total: Amount,
    /// The index of the last grant. A recall answer counts only if it began after that grant (protocol rule 5.3).
    pub last_grant: LogIndex,
    /// The latest `limited_since` that the node has confirmed. It spends only grants, and has reported all other usage
    /// (protocol rule 4.4).
    pub confirmed: LogIndex,
    /// The holder may have written without grants, so the end of its epoch makes the account uncertain.
    pub unlimited: bool,
    pub answer: Option<Answer>,
    /// Credits measured before this index have been settled.
    pub settled_through: LogIndex,
    pub fenced: bool,
    /// The epoch has ended, and its own process has sent the final settlement.
    pub settled: bool,
}

impl Holder {
    pub fn outstanding(&self) -> Amount {
        self.outstanding.values().copied().sum()
    }
}

/// The id of a quota request: the node, epoch and number of its `Grant` command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WaiterId {
    pub node: NodeId,
    pub epoch: Epoch,
    pub number: u64,
}

/// The state of a quota request that did not fit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaiterState {
    Waiting,
    /// The need was granted at this index, under these limits.
    Granted {
        index: LogIndex,
        limits: Limits,
    },
    /// The request was refused. While the waiter `holds` quota, it counts as a failed upload that is not yet credited.
    Refused(Shortage),
}

/// An upload that requested more quota than is free (protocol section 5).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiter {
    pub username: Username,
    pub incarnation: LogIndex,
    pub need: Amount,
    /// The quota that the upload held when it made the request.
    pub holds: Amount,
    /// `None` if the upload holds no quota or its session's buffer is full. It then counts as the youngest.
    pub order: Option<UploadOrder>,
    /// The 10 s wait has expired.
    pub time_over: bool,
    pub state: WaiterState,
}

/// The details of a quota refusal. The quota is used, reserved by uploads, or held by unreachable nodes (protocol rule
/// 5.4).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Shortage {
    pub limits: Limits,
    pub need: Amount,
    pub used: Amount,
    /// The quota granted to live nodes for running uploads.
    pub in_use: Amount,
    /// The possible spending of dead epochs, which stays charged until they are settled or scanned.
    pub dead: Amount,
    /// The live nodes that hold quota and have not answered the recall.
    pub out_of_reach: Vec<NodeId>,
    /// The account's usage is unknown until a scan.
    pub uncertain: bool,
    /// The user was deleted, recreated or given another home.
    pub user_gone: bool,
}

impl std::fmt::Display for Shortage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.user_gone {
            return f.write_str("quota: the user was deleted or made anew");
        }
        if self.uncertain {
            return f.write_str("quota: what is stored is not counted yet, a scan must come first; it runs by itself");
        }
        let used = self.used.at_least_zero();
        let bytes_short = self.limits.bytes != i64::MAX
            && !self.need.bytes.saturating_add(used.bytes + self.in_use.bytes + self.dead.bytes).le(&self.limits.bytes);
        let (limit, unit, used, in_use, dead, need) = if bytes_short || self.limits.files == i64::MAX {
            (self.limits.bytes, "bytes", used.bytes, self.in_use.bytes, self.dead.bytes, self.need.bytes)
        } else {
            (self.limits.files, "files", used.files, self.in_use.files, self.dead.files, self.need.files)
        };
        write!(f, "quota exceeded: {need} more {unit} do not fit into {limit}: {used} taken")?;
        if in_use > 0 {
            write!(f, ", {in_use} in use by uploads")?;
        }
        if dead > 0 {
            write!(f, ", {dead} held for a node that stopped until it is settled or scanned")?;
        }
        if !self.out_of_reach.is_empty() {
            let nodes: Vec<String> = self.out_of_reach.iter().map(ToString::to_string).collect();
            write!(f, ", some of it held by node {} which cannot be reached", nodes.join(", "))?;
        }
        Ok(())
    }
}

/// A running scan. An account has at most one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    pub begun: LogIndex,
    pub node: NodeId,
    pub epoch: Epoch,
    /// The wall-clock time of the begin, for display.
    pub begun_wall: WallTime,
    /// The progress of a live scan. `None` for an idle scan, whose commit is refused after any activity in the account.
    pub live: Option<LiveScan>,
}

/// The progress of a scan of an account in use (protocol rule 7.3).
///
/// The holders confirm, which sets the barrier. The walk follows, and then the holders report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveScan {
    /// The epochs that had ended when the scan began. All are fenced.
    pub ended: BTreeSet<(NodeId, Epoch)>,
    /// The holders that have yet to confirm or, after the walk, to report. A removed holder has settled everything.
    pub awaited: BTreeSet<(NodeId, Epoch)>,
    /// The index of the last confirmation. The walk begins after it, and later settlements are added to the result.
    pub barrier: Option<LogIndex>,
    /// The usage settled after the barrier. The walk may or may not have counted it.
    pub added: Amount,
    /// The usage credited after the barrier. The walk may have counted it.
    pub credited: Amount,
    /// A file was renamed or shrunk in place, so the walk may have missed stored data.
    pub disturbed: bool,
    pub walked: Option<WalkTotals>,
}

/// The totals of a walk of staging, the tree and staging again. Each inode counts once, with its largest size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WalkTotals {
    pub found: Amount,
    /// The part of `found` in staging: uploads that still hold their quota, and files whose credit is in flight.
    pub staged: Amount,
}

/// The index of the last grant in each dimension.
///
/// Directly after a grant, that dimension was within the user's limit. The grant implies nothing about the other one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastGrants {
    pub bytes: LogIndex,
    pub files: LogIndex,
}

/// The usage and grants of one root. All users with this home share the account, and each is held to its own limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub id: AccountId,
    pub root: Root,
    pub used: Amount,
    /// Whether a node has inspected the root's initial content. No grants are issued before that.
    pub inspected: bool,
    /// The account may store less than `used`, and needs a scan.
    pub marked: bool,
    /// The wall-clock time when the account was marked, for display.
    pub marked_wall: WallTime,
    /// An administrator has forced the next scan, so it does not wait for dead epochs' processes that may still write.
    pub forced: bool,
    /// A scan was requested, so it does not wait until the account is idle.
    pub asked: bool,
    /// The account may store more than `used`. If it is limited, it issues no grants before a scan.
    pub uncertain: bool,
    /// The number of users with a limit. The account is limited if there is one.
    pub limited_users: u32,
    /// Index at which the account last became limited.
    pub limited_since: LogIndex,
    pub holders: BTreeMap<(NodeId, Epoch), Holder>,
    pub waiters: BTreeMap<WaiterId, Waiter>,
    /// The index of the latest recall. Every holder must send an answer that began at or after it.
    pub recall: LogIndex,
    /// The credited inodes, each with the index of its credit. They are retained until every holder has settled past
    /// it.
    pub credited: Arc<BTreeMap<CreditedInode, LogIndex>>,
    /// The index of the last open, close, grant or settlement.
    pub activity: LogIndex,
    pub scan: Option<Scan>,
    pub scan_committed: LogIndex,
    /// The number of consecutive disturbed scans.
    pub scan_tries: u8,
    /// The reason why the last scan was abandoned. The next commit clears it.
    pub scan_given_up: Option<String>,
    pub granted: LastGrants,
    /// The last index at which usage may have legitimately come to exceed every limit. That happens when a limit is
    /// lowered, its user leaves, a scan finds more, or usage is reported without a grant.
    pub excused: LogIndex,
    pub revision: LogIndex,
}

impl Account {
    /// Creates the account of a root at its first use.
    pub fn new(id: AccountId, root: Root, index: LogIndex) -> Self {
        Account {
            id,
            root,
            used: Amount::ZERO,
            inspected: false,
            marked: false,
            marked_wall: WallTime(0),
            forced: false,
            asked: false,
            uncertain: false,
            limited_users: 0,
            limited_since: 0,
            holders: BTreeMap::new(),
            waiters: BTreeMap::new(),
            recall: 0,
            credited: Arc::new(BTreeMap::new()),
            activity: 0,
            scan: None,
            scan_committed: 0,
            scan_tries: 0,
            scan_given_up: None,
            granted: LastGrants::default(),
            excused: 0,
            revision: index,
        }
    }

    pub fn is_limited(&self) -> bool {
        self.limited_users > 0
    }
    /// Returns the sum of all grants that are neither settled nor returned, including those of dead epochs.
    pub fn outstanding(&self) -> Amount {
        self.holders.values().map(Holder::outstanding).sum()
    }
    /// Returns the amount that counts against a limit, before loans: the usage plus all outstanding grants.
    pub fn taken(&self) -> Amount {
        self.used + self.outstanding()
    }
    /// Returns whether an upload is waiting for quota.
    pub fn has_waiting(&self) -> bool {
        self.waiters.values().any(|waiter| waiter.state == WaiterState::Waiting)
    }
}
