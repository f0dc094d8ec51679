//! Identifies removed files, so that each is credited once (protocol rule 6.2).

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

    /// Returns whether both may identify the same file. Equal inode numbers are distinguished only by two known birth
    /// times.
    pub fn may_be(self, other: CreditedInode) -> bool {
        self.inode == other.inode && (self.birth_ns == other.birth_ns || self.birth_ns.min(other.birth_ns) <= 0)
    }
}

/// Whether a file has been credited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreditStatus {
    No,
    Yes,
    /// Either this file or an earlier one with the same inode number was credited.
    Perhaps,
}

impl Account {
    /// Returns whether `file` has been credited. One node may identify a file by its handle, and another, which may not
    /// request handles, by its birth time.
    pub fn was_credited(&self, file: CreditedInode) -> CreditStatus {
        if self.credited.contains_key(&file) {
            return if file.birth_ns == 0 { CreditStatus::Perhaps } else { CreditStatus::Yes };
        }
        let born = |birth_ns| CreditedInode { birth_ns, ..file };
        let named_otherwise = if file.birth_ns < 0 { born(0)..=born(i64::MAX) } else { born(i64::MIN)..=born(-1) };
        if self.credited.range(named_otherwise).next().is_some() { CreditStatus::Perhaps } else { CreditStatus::No }
    }
}
