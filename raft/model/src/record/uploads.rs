//! The replicated records of uploads that borrow quota or can be resumed (protocol sections 10 and 11).

use serde::{Deserialize, Serialize};

use crate::level::REPLACEMENTS;
use crate::{Account, AccountId, Amount, CreditedInode, LogIndex, LogTime, SessionId, State, Username, WallTime};

/// An account's uploads that can be resumed, or that borrow the quota of the file they replace. The row exists only
/// while there are any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uploads {
    pub account: AccountId,
    /// The uploads that can be resumed or that overwrite a file, oldest first.
    pub noted: Vec<NotedUpload>,
    pub loans: Vec<Loan>,
}

/// An upload's destination: a folder's inode and a name. It stays the same when the folder is moved.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct UploadTarget {
    pub folder: CreditedInode,
    pub name: Vec<u8>,
}

/// The replicated record (the note) of an upload that can be resumed or that overwrites a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotedUpload {
    /// The name of the upload's temporary file. It is in the writing node's staging folder, or in the account's `parts`
    /// folder once the upload is interrupted.
    pub file: String,
    pub username: Username,
    pub incarnation: LogIndex,
    pub target: UploadTarget,
    /// The session that writes the file, or `None` once the upload is interrupted.
    pub writer: Option<SessionId>,
    /// The number of leading bytes that are complete and synced.
    pub length: u64,
    pub modified: WallTime,
    pub expires: LogTime,
    pub origin: UploadOrigin,
}

super::extensible::extensible!(NotedUpload: [file + origin] username incarnation target writer length modified expires);

/// How a noted upload began. The first two variants are encoded like the `Option<UploadTag>` of level 13.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum UploadOrigin {
    #[default]
    Unknown,
    /// Only HTTP clients have written the upload.
    Tagged(UploadTag),
    FreeName,
    Over(ReplacedFile),
    /// The note has no draft. It holds a place among the appends to its name (protocol rule 13.6).
    AppendQueue,
    /// Like `Over`. The note counts as ended while its `draft` is the stored file (protocol rule 11.7).
    Replacing {
        old: ReplacedFile,
        draft: CreditedInode,
    },
}

/// The file that had an upload's name. Its size and time reveal an edit, or a new file with a reused inode number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplacedFile {
    pub inode: CreditedInode,
    pub size: u64,
    /// The storage's time of the last write, in seconds and nanoseconds. It is compared only for equality.
    pub modified: (i64, u32),
}

/// What an HTTP client must know to resume an upload (protocol rule 24.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct UploadTag {
    /// Covers the client's own tag and the file's total length.
    pub digest: crate::SecretDigest,
    pub is_guest: bool,
}

/// An upload's claim on the quota of the file that it replaces. The file cannot be renamed meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loan {
    pub file: CreditedInode,
    pub borrower: SessionId,
    pub claimed: LogIndex,
    pub stage: LoanStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoanStage {
    Claimed,
    Lent(Amount),
    /// The old file was removed and its quota refunded, so there is nothing left to borrow.
    Repaid,
}

impl UploadTarget {
    /// A value for `folder` that matches every folder. Interrupted uploads get it when their user is moved to a new
    /// home, where the folders have other inodes.
    pub(crate) const ANY_FOLDER: CreditedInode = CreditedInode { inode: 0, birth_ns: 0 };

    /// Returns whether `other` is the same destination: it has the same name, and the same folder unless this target's
    /// folder is the wildcard.
    pub fn covers(&self, other: &UploadTarget) -> bool {
        self.name == other.name && [other.folder, Self::ANY_FOLDER].contains(&self.folder)
    }
}

impl NotedUpload {
    /// The prefix of `file` that flags a failed overwrite. It is a prefix because the stored format cannot take another
    /// field.
    const FAILED: &str = "failed:";

    /// Returns whether this upload failed to overwrite a file. The user then sees the old file, and the record only
    /// keeps a client from resuming onto it.
    pub fn has_failed(&self) -> bool {
        self.file.starts_with(Self::FAILED)
    }

    /// Returns the name for a note that counts as failed from its start, however its upload ends.
    pub fn failed_name(file: &str) -> String {
        format!("{}{file}", Self::FAILED)
    }

    pub fn tag(&self) -> Option<UploadTag> {
        match self.origin {
            UploadOrigin::Tagged(tag) => Some(tag),
            _ => None,
        }
    }

    /// Returns whether `stored` is known to have come to the name after the upload began.
    pub fn is_overtaken_by(&self, stored: ReplacedFile) -> bool {
        match self.origin {
            UploadOrigin::Unknown | UploadOrigin::Tagged(_) | UploadOrigin::AppendQueue => false,
            UploadOrigin::FreeName => true,
            UploadOrigin::Over(old) | UploadOrigin::Replacing { old, .. } => old != stored,
        }
    }

    /// Returns the file by which the note ends, once it has the name.
    pub fn draft(&self) -> Option<CreditedInode> {
        match self.origin {
            UploadOrigin::Replacing { draft, .. } => Some(draft),
            _ => None,
        }
    }

    /// Returns whether the upload may have a temporary file, because it is running or has left data to resume from.
    pub fn has_file(&self) -> bool {
        self.length > 0 || self.writer.is_some()
    }

    pub(crate) fn drop_part(&mut self, has_failed: bool) {
        (self.length, self.writer) = (0, None);
        if has_failed && !self.has_failed() {
            self.file.insert_str(0, Self::FAILED);
        }
    }
}

impl Uploads {
    /// Returns the quota that uploads have borrowed from the files they replace. [`Account::taken`] includes it twice,
    /// once for the file and once for the upload.
    pub fn lent(&self, row: &Account) -> Amount {
        let lent = |loan: &Loan| if let LoanStage::Lent(amount) = loan.stage { amount } else { Amount::ZERO };
        self.loans.iter().filter(|loan| loan.is_backed(row)).map(lent).sum()
    }
}

impl Loan {
    /// Returns whether the account `row` still tracks the quota reservations of the uploading node. The upload can
    /// borrow the replaced file's quota only for that long.
    pub(crate) fn is_backed(&self, row: &Account) -> bool {
        row.holders.get(&(self.borrower.node, self.borrower.epoch)).is_some_and(|holder| !holder.settled)
    }
}

impl State {
    pub fn all_uploads(&self) -> impl Iterator<Item = &Uploads> {
        self.uploads.rows().map(AsRef::as_ref)
    }

    pub fn noted_uploads(&self, account: AccountId) -> &[NotedUpload] {
        self.uploads.get(&account).map_or(&[], |row| &row.noted)
    }

    /// Returns the account's unexpired uploads that have data to resume from. Some may still be running.
    pub fn resumable_uploads(&self, account: AccountId) -> impl Iterator<Item = &NotedUpload> {
        self.noted_uploads(account).iter().filter(move |noted| noted.length > 0 && !self.is_expired(account, noted))
    }

    /// Returns the note of the append to `target` whose turn it is.
    pub fn first_append(&self, account: AccountId, target: &UploadTarget) -> Option<&NotedUpload> {
        let is_queued = |noted: &&NotedUpload| noted.origin == UploadOrigin::AppendQueue && noted.target == *target;
        let mut queue = self.noted_uploads(account).iter().filter(is_queued);
        queue.find(|noted| self.living_writer(noted).is_some_and(|writer| self.session(writer).is_some()))
    }

    pub fn loans(&self, account: AccountId) -> &[Loan] {
        self.uploads.get(&account).map_or(&[], |row| &row.loans)
    }

    /// Returns the amount that counts against a limit: usage plus reserved quota, minus the quota that uploads borrow
    /// from the files they replace.
    pub fn committed(&self, row: &Account) -> Amount {
        row.taken() - self.uploads.get(&row.id).map_or(Amount::ZERO, |uploads| uploads.lent(row))
    }

    /// Returns the session that is writing the upload, unless the lease of that session's node has ended.
    pub fn living_writer(&self, noted: &NotedUpload) -> Option<SessionId> {
        noted.writer.filter(|writer| self.epoch_alive(writer.node, writer.epoch))
    }

    /// Returns whether all writes to the upload have certainly stopped. A lost lease is not enough, because the writing
    /// process may only be paused.
    pub fn is_at_rest(&self, account: AccountId, noted: &NotedUpload) -> bool {
        let Some(SessionId { node, epoch, .. }) = noted.writer else { return true };
        let holder = self.account(account).and_then(|row| row.holders.get(&(node, epoch)));
        // A forced scan removes the holder of a process that may only be frozen.
        let is_back = || self.node(node).is_none_or(|row| row.last_epoch > epoch);
        !self.epoch_alive(node, epoch) && holder.map_or_else(is_back, |holder| self.process_is_over(node, holder))
    }

    pub fn is_expired(&self, account: AccountId, noted: &NotedUpload) -> bool {
        let owner = self.user(&noted.username).filter(|user| user.incarnation == noted.incarnation);
        let is_empty = noted.length == 0 && self.feature_level() < REPLACEMENTS;
        let is_useless = is_empty || owner.is_none_or(|user| self.limits_in(user, account).is_none());
        self.living_writer(noted).is_none() && (is_useless || noted.expires <= self.time())
    }

    /// Returns whether an upload that asked to borrow this file's quota may still overwrite the file.
    pub fn is_lent(&self, account: AccountId, file: CreditedInode) -> bool {
        let holder = |by: SessionId| self.account(account)?.holders.get(&(by.node, by.epoch));
        let may_publish = |loan: &Loan| holder(loan.borrower).is_some_and(|holder| !holder.fenced);
        self.loans(account).iter().any(|loan| loan.file.may_be(file) && may_publish(loan))
    }

    /// Returns whether every live node that uses the account has answered the request to return unused quota made at
    /// log index `recall`. Nodes that began using the account later need not answer.
    pub fn all_answered(&self, row: &Account, recall: LogIndex) -> bool {
        let mut living = row.holders.iter().filter(|((node, epoch), _)| self.epoch_alive(*node, *epoch));
        living.all(|(_, holder)| holder.answer.as_ref().map_or(holder.since, |answer| answer.begun) >= recall)
    }
}
