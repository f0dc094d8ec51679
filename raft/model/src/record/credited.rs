//! Identifies removed files, so that the quota of each is refunded (credited) only once (protocol rule 6.2).

use serde::{Deserialize, Serialize};

use crate::Account;

/// The permanent identity of a file within a root. It includes the birth time, because inode numbers are reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CreditedInode {
    pub inode: u64,
    /// The birth time, or 0 if it is unknown. A negative value is a digest of the file handle instead.
    pub birth_ns: i64,
}

impl CreditedInode {
    pub fn by_handle(inode: u64, handle: u64) -> Self {
        CreditedInode { inode, birth_ns: handle.cast_signed() | i64::MIN }
    }

    /// Returns whether `self` and `other` may be the same file. With equal inode numbers they may, unless both birth
    /// times are known and differ.
    pub fn may_be(self, other: CreditedInode) -> bool {
        self.inode == other.inode && (self.birth_ns == other.birth_ns || self.birth_ns.min(other.birth_ns) <= 0)
    }
}

/// Whether the quota of a removed file has already been refunded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreditStatus {
    No,
    Yes,
    /// Quota was refunded for this inode number, but possibly for an earlier file that had the same number.
    Perhaps,
}

impl Account {
    /// Returns whether the quota of the removed `file` has already been refunded.
    ///
    /// The result can be `Perhaps`, because one node may identify a file by its file handle, and a node without access
    /// to handles by its birth time.
    pub fn was_credited(&self, file: CreditedInode) -> CreditStatus {
        if self.credited.contains_key(&file) {
            return if file.birth_ns == 0 { CreditStatus::Perhaps } else { CreditStatus::Yes };
        }
        let born = |birth_ns| CreditedInode { birth_ns, ..file };
        let named_otherwise = if file.birth_ns < 0 { born(0)..=born(i64::MAX) } else { born(i64::MIN)..=born(-1) };
        if self.credited.range(named_otherwise).next().is_some() { CreditStatus::Perhaps } else { CreditStatus::No }
    }
}
