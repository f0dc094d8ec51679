//! How removed files are named, so that each is credited once (`docs/protocol.md` 6.2).

use serde::{Deserialize, Serialize};

use crate::Account;

/// From this feature level on nodes name removed files on NFS by their handles.
pub const CREDITS_BY_HANDLE: u32 = 4;

/// Names an inode for ever within a root: inode numbers are reused, so the birth time belongs to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CreditedInode {
    pub inode: u64,
    /// 0: not known. Below 0: a digest of the file's handle stands in for it.
    pub birth_ns: i64,
}

impl CreditedInode {
    pub fn by_handle(inode: u64, handle: u64) -> Self {
        CreditedInode { inode, birth_ns: handle.cast_signed() | i64::MIN }
    }

    /// Whether both may name one file. Only two known births tell files of one number apart here.
    pub fn may_be(self, other: CreditedInode) -> bool {
        self.inode == other.inode && (self.birth_ns == other.birth_ns || self.birth_ns.min(other.birth_ns) <= 0)
    }
}

/// Whether a file has had its credit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credited {
    No,
    Yes,
    /// This file, or an earlier one with its inode number.
    Perhaps,
}

impl Account {
    /// Nodes may name one file in two ways: one by its handle, and one that may not ask for handles by its birth.
    pub fn was_credited(&self, file: CreditedInode) -> Credited {
        if self.credited.contains_key(&file) {
            return if file.birth_ns == 0 { Credited::Perhaps } else { Credited::Yes };
        }
        let born = |birth_ns| CreditedInode { birth_ns, ..file };
        let named_otherwise = if file.birth_ns < 0 { born(0)..=born(i64::MAX) } else { born(i64::MIN)..=born(-1) };
        if self.credited.range(named_otherwise).next().is_some() { Credited::Perhaps } else { Credited::No }
    }
}
