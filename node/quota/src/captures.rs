//! Tracks files that are being removed, until their size is subtracted from the account's usage (protocol rules 6.1 and
//! 6.2).
//!
//! A file is first *captured*: moved or linked into a staging folder, where it is measured. The quota that its removal
//! frees is its *credit*. The replicated state remembers the inodes of recently credited files, so that no file is
//! credited twice.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::command::CreditItem;
use flotilla_model::{Account, Amount, CreditStatus, LogIndex};

/// The maximum number of removed but still open files for which one engine waits to free their quota. Further files
/// stay charged until a scan corrects the usage.
pub(crate) const MAX_HELD: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Captures {
    /// The node's applied index at the start of each running removal, by token. The replicated state must remember all
    /// files whose quota was freed after that index, so that none is freed twice.
    begun: BTreeMap<u64, LogIndex>,
    /// The tokens of removed files that may still use space but have no directory entry. They are being unlinked, or
    /// are still open on this node.
    nameless: BTreeSet<u64>,
    held: BTreeMap<u64, CreditItem>,
}

impl Captures {
    pub fn begin(&mut self, token: u64, applied: LogIndex) {
        self.begun.insert(token, applied);
    }

    pub fn unlink(&mut self, token: u64) {
        self.nameless.insert(token);
    }

    pub fn end(&mut self, token: u64) {
        self.begun.remove(&token);
        self.nameless.remove(&token);
        self.held.remove(&token);
    }

    pub fn oldest(&self) -> Option<LogIndex> {
        self.begun.values().copied().min()
    }

    pub fn has_nameless(&self) -> bool {
        !self.nameless.is_empty()
    }

    pub fn held_bytes(&self) -> i64 {
        self.held.values().map(|item| item.amount.bytes).sum()
    }

    /// Defers freeing the quota of a removed file that is still open.
    ///
    /// Returns `false` if [`MAX_HELD`] files are already waiting. The file then stays charged, and its removal no
    /// longer prevents the replicated state from forgetting freed inodes.
    pub fn hold(&mut self, token: u64, item: CreditItem) -> bool {
        let kept = self.held.len() < MAX_HELD;
        if kept {
            self.held.insert(token, item);
        } else {
            self.begun.remove(&token);
        }
        kept
    }

    /// Removes and returns the quota refund that [`Self::hold`] deferred while a removed file was open. The refund is
    /// raised to at least `charged` bytes. Returns `None` if the refund is no longer pending.
    pub fn release(&mut self, token: u64, charged: u64) -> Option<CreditItem> {
        let item = self.held.remove(&token)?;
        Some(CreditItem { amount: item.amount.max_each(Amount::of(charged, 0)), ..item })
    }

    /// Revalidates the deferred quota refunds of removed files that are still open. The replicated state can then
    /// forget the old inodes that it keeps to detect duplicate refunds.
    ///
    /// Each refund is checked as the state machine would check it now. A valid refund then counts as measured at
    /// `applied`, and the others are dropped. Returns whether the account may still be charged for the file of a
    /// dropped refund.
    pub fn review(&mut self, row: &Account, applied: LogIndex) -> bool {
        let mut lost = false;
        self.held.retain(|token, item| {
            let credited = row.was_credited(item.inode);
            let is_scanned = item.measured < row.scan_committed;
            lost |= is_scanned || credited == CreditStatus::Perhaps;
            let is_valid = !is_scanned && credited == CreditStatus::No;
            if is_valid {
                item.measured = item.measured.max(applied);
                self.begun.entry(*token).and_modify(|begun| *begun = applied.max(*begun));
            } else {
                self.begun.remove(token);
            }
            is_valid
        });
        lost
    }
}
