//! Tracks removed files from just before their capture until their credit (protocol rules 6.1 and 6.2).

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::command::CreditItem;
use flotilla_model::{Account, Amount, CreditStatus, LogIndex};

/// The maximum number of deferred credits per engine. Further ones are dropped, and a scan corrects the usage.
pub(crate) const MAX_HELD: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Captures {
    /// The applied index at the start of each capture. The log must retain the names of files credited after it.
    begun: BTreeMap<u64, LogIndex>,
    /// The captured files that may use space without having a name. They are being unlinked, or are still open here.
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

    /// Defers the credit of a file that is still open. Returns `false` if there are too many. The credit is then lost,
    /// and its capture no longer pins names in the log.
    pub fn hold(&mut self, token: u64, item: CreditItem) -> bool {
        let kept = self.held.len() < MAX_HELD;
        if kept {
            self.held.insert(token, item);
        } else {
            self.begun.remove(&token);
        }
        kept
    }

    /// Returns a deferred credit, raised to at least `charged` bytes. Returns `None` if the credit was dropped.
    pub fn release(&mut self, token: u64, charged: u64) -> Option<CreditItem> {
        let item = self.held.remove(&token)?;
        Some(CreditItem { amount: item.amount.max_each(Amount::of(charged, 0)), ..item })
    }

    /// Revalidates the deferred credits, so that they do not pin names in the log.
    ///
    /// Each credit is checked as apply would check it now. A valid one then counts as measured at `applied`, and the
    /// others are dropped. Returns whether the account may still count the file of a dropped credit.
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
