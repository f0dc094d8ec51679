//! Tracks the length of an upload's gapless prefix. Writes arrive in any order.

use std::collections::BTreeMap;

/// The maximum number of written byte ranges that are tracked after a file's first gap. Further ranges are ignored. The
/// gapless prefix may then be reported as too short, but never as too long.
const MAX_AHEAD: usize = 4096;

pub(super) struct WrittenRanges {
    pub prefix_len: u64,
    /// The ranges after the first gap, as a map from start to end offset.
    ahead: BTreeMap<u64, u64>,
}

impl WrittenRanges {
    pub fn new(prefix_len: u64) -> Self {
        WrittenRanges { prefix_len, ahead: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.prefix_len == 0 && self.ahead.is_empty()
    }

    pub fn add(&mut self, from: u64, to: u64) {
        if from <= self.prefix_len {
            self.prefix_len = self.prefix_len.max(to);
        } else if self.ahead.len() < MAX_AHEAD {
            self.ahead.entry(from).and_modify(|end| *end = to.max(*end)).or_insert(to);
        }
        while let Some(next) = self.ahead.first_entry().filter(|next| *next.key() <= self.prefix_len) {
            self.prefix_len = self.prefix_len.max(next.remove());
        }
    }
}
