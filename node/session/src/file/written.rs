//! How much of an upload is whole from its beginning. Writes arrive in any order.

use std::collections::BTreeMap;

/// Further ranges behind a gap are not remembered, so the length falls short rather than covering a hole.
const MAX_AHEAD: usize = 4096;

pub(super) struct Written {
    pub whole: u64,
    /// Ends by beginnings.
    ahead: BTreeMap<u64, u64>,
}

impl Written {
    pub fn new(whole: u64) -> Self {
        Written { whole, ahead: BTreeMap::new() }
    }

    pub fn add(&mut self, from: u64, to: u64) {
        if from <= self.whole {
            self.whole = self.whole.max(to);
        } else if self.ahead.len() < MAX_AHEAD {
            self.ahead.entry(from).and_modify(|end| *end = to.max(*end)).or_insert(to);
        }
        while let Some(next) = self.ahead.first_entry().filter(|next| *next.key() <= self.whole) {
            self.whole = self.whole.max(next.remove());
        }
    }
}
