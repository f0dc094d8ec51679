//! Removed files, from before their capture until their credit (`docs/protocol.md` 6.1, 6.2).

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::command::CreditItem;
use flotilla_model::{Account, Amount, Credited, LogIndex};

/// Credits that one book holds back. A scan takes care of further ones.
pub(crate) const MAX_HELD: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Captures {
    /// The log must keep the names of files that were credited behind these indices.
    begun: BTreeMap<u64, LogIndex>,
    /// Files that may be stored without a name: they are being unlinked, or are still open here.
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

    /// `false`: the credit is lost, and keeps no name in the log.
    pub fn hold(&mut self, token: u64, item: CreditItem) -> bool {
        let kept = self.held.len() < MAX_HELD;
        if kept {
            self.held.insert(token, item);
        } else {
            self.begun.remove(&token);
        }
        kept
    }

    /// The credit, of at least `charged` bytes. `None`: a review has dropped it.
    pub fn release(&mut self, token: u64, charged: u64) -> Option<CreditItem> {
        let item = self.held.remove(&token)?;
        Some(CreditItem { amount: item.amount.max_each(Amount::of(charged, 0)), ..item })
    }

    /// Held credits must not keep the log from forgetting names. So each is judged as apply would judge it now, and then counts as
    /// measured at this index. Returns whether one was dropped that may still be counted.
    pub fn review(&mut self, row: &Account, applied: LogIndex) -> bool {
        let mut lost = false;
        self.held.retain(|token, item| {
            let credited = row.was_credited(item.inode);
            let is_scanned = item.measured < row.scan_committed;
            lost |= is_scanned || credited == Credited::Perhaps;
            let stands = !is_scanned && credited == Credited::No;
            if stands {
                item.measured = item.measured.max(applied);
                self.begun.entry(*token).and_modify(|begun| *begun = applied.max(*begun));
            } else {
                self.begun.remove(token);
            }
            stands
        });
        lost
    }
}
