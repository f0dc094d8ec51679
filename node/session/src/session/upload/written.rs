//! Tracks the length of an upload's gapless prefix, and where its appends have ended. Writes arrive in any order.

use std::collections::BTreeMap;

/// The maximum number of written byte ranges that are tracked after a file's first gap. Further ranges are ignored. The
/// gapless prefix may then be reported as too short, but never as too long.
const MAX_AHEAD: usize = 4096;
/// A piece ends with the first append that brings it to this size.
pub(super) const PIECE_BYTES: u64 = 1 << 20;
/// The maximum number of remembered pieces. Beyond these 64 GiB, a piece may end within an append.
const MAX_PIECES: usize = 1 << 16;

pub(super) struct WrittenRanges {
    pub prefix_len: u64,
    /// The ranges after the first gap, as a map from start to end offset.
    ahead: BTreeMap<u64, u64>,
    /// The offsets at which a copy can pause without splitting an append, in ascending order.
    piece_ends: Vec<u64>,
}

impl WrittenRanges {
    pub fn new(prefix_len: u64) -> Self {
        WrittenRanges { prefix_len, ahead: BTreeMap::new(), piece_ends: Vec::new() }
    }

    /// Records that an append has ended at the offset `end`.
    pub fn note_append(&mut self, end: u64) {
        let piece_start = self.piece_ends.last().copied().unwrap_or(0);
        if end.saturating_sub(piece_start) >= PIECE_BYTES && self.piece_ends.len() < MAX_PIECES {
            self.piece_ends.push(end);
        }
    }

    /// Returns the end of the piece that begins at `start`. It may lie beyond the file's end.
    pub fn piece_end(&self, start: u64) -> u64 {
        let limit = start + 2 * PIECE_BYTES;
        let next = self.piece_ends.partition_point(|end| *end <= start);
        self.piece_ends.get(next).map_or(limit, |end| limit.min(*end))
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
