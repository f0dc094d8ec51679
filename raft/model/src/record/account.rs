//! Quota accounts, each of which tracks the usage of one home folder (protocol sections 4 to 7).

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
    /// Creates an amount from unsigned values, such as sizes that a client sent. Huge values saturate, and so exceed
    /// every quota limit.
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

/// A user's quota limits, where `i64::MAX` means unlimited. Each quota reservation records the limits under which it
/// was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Limits {
    pub bytes: i64,
    pub files: i64,
}

impl Limits {
    pub const NONE: Limits = Limits { bytes: i64::MAX, files: i64::MAX };
    /// The limits under which nothing can be stored.
    pub const ZERO: Limits = Limits { bytes: 0, files: 0 };

    /// Converts a user record's fields, where 0 means unlimited.
    pub fn of(quota_size: u64, quota_files: u64) -> Self {
        let limit = |value| if value == 0 { i64::MAX } else { clamp(value) };
        Limits { bytes: limit(quota_size), files: limit(quota_files) }
    }
    /// Returns the lower limit in each dimension.
    #[must_use]
    pub fn min_each(self, other: Limits) -> Limits {
        Limits { bytes: self.bytes.min(other.bytes), files: self.files.min(other.files) }
    }

    pub fn is_none(self) -> bool {
        self == Limits::NONE
    }
    /// Returns whether a user with these limits may use quota that was reserved under the limits `tag`. That requires
    /// `tag` to be no higher (protocol rule 4.2).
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

/// A key that sorts uploads from oldest to youngest. Older uploads have priority when quota is short (protocol rule
/// 5.1).
///
/// It compares the log index of the first quota reservation that the upload used, then the node and a node-local
/// number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct UploadOrder {
    pub grant: LogIndex,
    pub node: NodeId,
    pub number: u64,
}

/// An unfinished upload, as its node reports it when asked to return unused quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OpenUpload {
    pub order: UploadOrder,
    /// The quota that the upload holds.
    pub room: Amount,
    /// The upload has failed, and its quota is about to be returned.
    pub failed: bool,
}

/// A node's latest answer to a request to return unused quota. It lists the node's unfinished uploads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The last log index that the node had applied when it began to prepare this answer.
    pub begun: LogIndex,
    pub uploads: Vec<OpenUpload>,
}

/// An account's record of one node under one lease, with the node's session count and reserved quota (grants).
///
/// After the lease ends, the reservations are an upper bound on the node's unreported writes. The record then remains
/// until a scan, or until the final usage is reported and the staging folder removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The log index of the `OpenSession` that created this record. It distinguishes successive records under the same
    /// lease.
    pub since: LogIndex,
    /// The start counter of the node's process. Once the node registers with a higher one, this process has exited.
    pub start: u64,
    /// The number of the node's sessions and visits in the account.
    pub sessions: u32,
    /// The reserved quota that the node has neither reported as used nor returned, grouped by the limits under which it
    /// was reserved.
    pub outstanding: BTreeMap<Limits, Amount>,
    /// The total usage that the node has reported so far. It is subtracted from the total in the node's final report
    /// after a lost lease, so that nothing counts twice.
    pub settled_total: Amount,
    /// The log index at which the node last reserved quota. Its `answer` is outdated if it began before then (protocol
    /// rule 5.3).
    pub last_grant: LogIndex,
    /// The latest `Account::limited_since` that the node has confirmed. By confirming, the node states that it has
    /// reported its earlier writes and now reserves quota before it writes (protocol rule 4.4).
    pub confirmed: LogIndex,
    /// Whether the node may have written without reserving quota. If it then loses its lease, the account's usage may
    /// be under-counted.
    pub unlimited: bool,
    pub answer: Option<Answer>,
    /// The node has reported every removed file whose size it read before this log index.
    pub settled_through: LogIndex,
    pub fenced: bool,
    /// Whether the node has sent its final usage report after losing its lease.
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
    /// The requested quota was reserved at log index `index`, under the user's `limits`.
    Granted {
        index: LogIndex,
        limits: Limits,
    },
    /// The request was refused. Any quota that the upload still holds is expected to be released soon.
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
    /// The upload's age, which sets its priority. `None`, the lowest priority, if the upload holds no quota or its
    /// session's buffer is full.
    pub order: Option<UploadOrder>,
    /// Whether the upload's wait for quota has reached its timeout of 10 s.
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
    /// The quota reserved by nodes that lost their lease. It stays charged until their final report or a scan.
    pub dead: Amount,
    /// The live nodes that hold reserved quota and have not answered the request to return it.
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
        let of_bytes = bytes_short || self.limits.files == i64::MAX;
        let part = |amount: Amount| if of_bytes { amount.bytes } else { amount.files };
        let shown = |count: i64| match count {
            _ if of_bytes => crate::size::display(count.max(0).cast_unsigned()),
            1 => "1 file".to_owned(),
            _ => format!("{count} files"),
        };

        let limit = shown(if of_bytes { self.limits.bytes } else { self.limits.files });
        let need = shown(part(self.need));
        write!(f, "quota exceeded: there is no room for {need} more. The limit is {limit}")?;
        write!(f, ", with {} stored", shown(part(used)))?;
        if part(self.in_use) > 0 {
            write!(f, ", {} reserved by this and other uploads", shown(part(self.in_use)))?;
        }
        if part(self.dead) > 0 {
            write!(f, ", {} held for a node that stopped until it is settled or scanned", shown(part(self.dead)))?;
        }
        if !self.out_of_reach.is_empty() {
            let nodes: Vec<String> = self.out_of_reach.iter().map(ToString::to_string).collect();
            write!(f, ", some of it held by node {} which cannot be reached", nodes.join(", "))?;
        }
        Ok(())
    }
}

/// A running recount of the files in a quota account. An account has at most one scan at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    pub begun: LogIndex,
    pub node: NodeId,
    pub epoch: Epoch,
    /// The wall-clock time when the scan began, for display.
    pub begun_wall: WallTime,
    /// The progress of a scan that runs while the account is in use. `None` for the scan of an idle account, whose
    /// result is refused if any activity occurs.
    pub live: Option<LiveScan>,
}

/// The progress of a scan of an account in use (protocol rule 7.3).
///
/// First all nodes that use the account confirm the scan. Then one node walks the files. Finally all report the usage
/// that they added meanwhile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveScan {
    /// The node leases that had ended when the scan began. Their staging folders are already removed.
    pub ended: BTreeSet<(NodeId, Epoch)>,
    /// The nodes that have yet to confirm the scan or, after the directory walk, to report their usage. A node that
    /// stops using the account is dropped, because it has reported everything.
    pub awaited: BTreeSet<(NodeId, Epoch)>,
    /// The log index at which the last node confirmed the scan. The directory walk begins after it, and usage reported
    /// later is added to the result.
    pub barrier: Option<LogIndex>,
    /// The new usage that nodes reported after all had confirmed the scan. The directory walk may or may not have
    /// counted it.
    pub added: Amount,
    /// The size of the files reported as removed after all nodes had confirmed the scan. The directory walk may have
    /// counted them.
    pub credited: Amount,
    /// Whether a file was renamed or truncated during the scan, so that the directory walk may have missed stored data.
    pub disturbed: bool,
    pub walked: Option<WalkTotals>,
}

/// The totals of a scan's directory walk, which visits the staging folders, the home folder and the staging folders
/// again. Each inode counts once, with its largest size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WalkTotals {
    pub found: Amount,
    /// The part of `found` that is in staging folders: unfinished uploads, and removed files whose quota is not
    /// refunded yet.
    pub staged: Amount,
}

/// The log indices at which an account last reserved bytes and last reserved files for a node.
///
/// They are separate because reserving bytes only proves that the bytes were within the limit, and likewise for files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastGrants {
    pub bytes: LogIndex,
    pub files: LogIndex,
}

/// The usage and reserved quota of one home folder. All users with this home share the account, and each is held to
/// their own limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub id: AccountId,
    pub root: Root,
    pub used: Amount,
    /// Whether a node has checked the home folder for existing files. No quota can be reserved before that.
    pub inspected: bool,
    /// Whether the account needs a scan, because its real usage may be lower than `used`.
    pub marked: bool,
    /// The wall-clock time when the account was flagged as needing a scan, for display.
    pub marked_wall: WallTime,
    /// Whether an administrator has forced the next scan. The scan then starts even if a node that lost its lease may
    /// still be writing.
    pub forced: bool,
    /// Whether a scan was explicitly requested. Such a scan starts even while the account is in use.
    pub asked: bool,
    /// Whether the real usage may exceed `used`. If so, and the account has a limit, no quota can be reserved until a
    /// scan.
    pub uncertain: bool,
    /// The number of users and folders with a limit. The account is limited if there is one.
    pub limited_users: u32,
    /// The log index at which the account last went from having no user with a quota to having one.
    pub limited_since: LogIndex,
    pub holders: BTreeMap<(NodeId, Epoch), Holder>,
    pub waiters: BTreeMap<WaiterId, Waiter>,
    /// The log index at which nodes were last asked to return unused quota. Every node that uses the account must
    /// answer. An answer counts only if the node had applied this index before preparing it.
    pub recall: LogIndex,
    /// The removed files whose quota was refunded, each with the log index of the refund. This prevents a second
    /// refund. An entry is retained until every node has reported its removals up to that index.
    pub credited: Arc<BTreeMap<CreditedInode, LogIndex>>,
    /// The log index at which a session last opened or closed, or a node last reserved quota or reported usage.
    pub activity: LogIndex,
    pub scan: Option<Box<Scan>>,
    pub scan_committed: LogIndex,
    /// The number of consecutive scans whose result was discarded because files were renamed or truncated meanwhile.
    pub scan_tries: u8,
    /// The reason why the last scan was abandoned. It is cleared when a later scan stores its result.
    pub scan_given_up: Option<String>,
    pub granted: LastGrants,
    /// The log index of the last event that may legitimately have put the usage above all users' limits. Such events
    /// are a lowered limit, a user leaving the account, a scan, and writes without reserved quota.
    pub excused: LogIndex,
    pub revision: LogIndex,
}

impl Account {
    /// Creates the quota account of the home folder `root`, which is first used at log index `index`.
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
    /// Returns the quota that nodes have reserved and neither reported as used nor returned. Nodes that lost their
    /// lease are included.
    pub fn outstanding(&self) -> Amount {
        self.holders.values().map(Holder::outstanding).sum()
    }
    /// Returns the usage plus all reserved quota. Quota that uploads borrow from the files they replace is not
    /// subtracted.
    pub fn taken(&self) -> Amount {
        self.used + self.outstanding()
    }
    /// Returns whether an upload is waiting for quota.
    pub fn has_waiting(&self) -> bool {
        self.waiters.values().any(|waiter| waiter.state == WaiterState::Waiting)
    }
}

/// When a scan of an account last stored its result. The time is only for display.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastScan {
    pub account: AccountId,
    pub wall: WallTime,
}
