//! An in-memory cache of the newest log entries. It holds all entries that are not on disk yet, and those that will
//! soon be replicated or applied.

use std::collections::VecDeque;

use bytes::Bytes;

use super::format;
use crate::types::RaftEntry;

/// The number of log entries that the cache retains. `KEEP_BYTES` limits their total size. An entry is evicted only
/// after it is written to disk.
const KEEP_ENTRIES: usize = 4_096;
const KEEP_BYTES: usize = 16 << 20;

#[derive(Default)]
pub struct Tail {
    first: u64,
    entries: VecDeque<(RaftEntry, usize)>,
    bytes: usize,
    /// The index up to which the back end has all entries.
    written: Option<u64>,
}

impl Tail {
    /// Adds entries that follow the last one; returns them encoded for the back end.
    pub fn append(&mut self, entries: impl Iterator<Item = RaftEntry>) -> Vec<(u64, Bytes)> {
        let mut encoded = Vec::new();
        for entry in entries {
            let index = entry.log_id.index;
            let bytes = Bytes::from(format::encode(&entry));
            if self.entries.is_empty() || index != self.first + self.entries.len() as u64 {
                self.clear();
                self.first = index;
            }
            self.bytes += bytes.len();
            self.entries.push_back((entry, bytes.len()));
            encoded.push((index, bytes));
        }
        encoded
    }

    /// Records that the back end has all entries up to `index`, and evicts old ones.
    pub fn written(&mut self, index: u64) {
        self.written = Some(self.written.map_or(index, |written| written.max(index)));
        while (self.entries.len() > KEEP_ENTRIES || self.bytes > KEEP_BYTES) && Some(self.first) <= self.written {
            self.drop_first();
        }
    }

    pub fn truncate_after(&mut self, index: Option<u64>) {
        let keep = index.map_or(0, |index| (index + 1).saturating_sub(self.first)) as usize;
        while self.entries.len() > keep {
            if let Some((_, size)) = self.entries.pop_back() {
                self.bytes -= size;
            }
        }
        self.written = self.written.min(index);
    }

    pub fn purge(&mut self, index: u64) {
        while !self.entries.is_empty() && self.first <= index {
            self.drop_first();
        }
    }

    /// First index held, if any.
    pub fn first(&self) -> Option<u64> {
        (!self.entries.is_empty()).then_some(self.first)
    }

    /// Returns the cached entries in `from..to`, up to about `max_bytes`.
    pub fn range(&self, from: u64, to: u64, max_bytes: usize) -> Vec<RaftEntry> {
        let Some(skip) = from.checked_sub(self.first) else { return Vec::new() };
        let count = to.saturating_sub(from) as usize;
        let (mut taken, mut bytes) = (Vec::new(), 0);
        for (entry, size) in self.entries.iter().skip(skip as usize).take(count) {
            if bytes > 0 && bytes + size > max_bytes {
                break;
            }
            bytes += size;
            taken.push(entry.clone());
        }
        taken
    }

    fn drop_first(&mut self) {
        if let Some((_, size)) = self.entries.pop_front() {
            self.bytes -= size;
            self.first += 1;
        }
    }

    fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }
}
