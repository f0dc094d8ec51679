//! A buffer for one part of an upload, which accepts writes in any order.

use std::ops::Range;

use bytes::Bytes;
use flotilla_vfs::{Buffer, VfsError, VfsResult};

use crate::memory::MemoryReservation;

pub const TOO_MANY_GAPS: VfsError = VfsError::Unsupported("so many writes out of order");
/// The size up to which an upload never waits for memory and may be stored by one request.
pub const SMALL_UPLOAD_BYTES: u64 = 1 << 20;
const MAX_GAPS: usize = 1024;

pub struct Part {
    data: Buffer,
    capacity: usize,
    /// The unwritten ranges of `data`.
    gaps: Vec<Range<usize>>,
    reservation: MemoryReservation,
}

impl Part {
    pub fn new(capacity: usize, reservation: MemoryReservation) -> Self {
        Part { data: Buffer::default(), capacity, gaps: Vec::new(), reservation }
    }

    /// Allocates the part's full capacity.
    pub fn reserve(&mut self) {
        self.data.grow_to(self.capacity);
    }

    pub fn write(&mut self, at: usize, data: &[u8]) -> VfsResult<()> {
        let end = at + data.len();
        if end as u64 > SMALL_UPLOAD_BYTES {
            self.reserve();
        }
        if at > self.data.len() {
            self.gaps.push(self.data.len()..at);
            self.data.resize(at, 0);
        }
        let (over, beyond) = data.split_at(data.len().min(self.data.len() - at));
        self.data[at..at + over.len()].copy_from_slice(over);
        self.data.extend_from_slice(beyond);
        self.reservation.raise_to(self.data.len());
        self.close_gaps(at..end);
        if self.gaps.len() > MAX_GAPS { Err(TOO_MANY_GAPS) } else { Ok(()) }
    }

    pub fn truncate(&mut self, length: usize) {
        self.data.truncate(length);
        self.close_gaps(length..usize::MAX);
    }

    /// Pads the part to this length and marks it complete. Unwritten bytes are zeros, as in a sparse file.
    pub fn fill(&mut self, length: usize) {
        if self.data.len() < length {
            self.data.resize(length, 0);
            self.reservation.raise_to(length);
        }
        self.gaps.clear();
    }

    fn close_gaps(&mut self, by: Range<usize>) {
        let rests = self.gaps.iter().flat_map(|gap| [gap.start..gap.end.min(by.start), gap.start.max(by.end)..gap.end]);
        self.gaps = rests.filter(|rest| !rest.is_empty()).collect();
    }

    pub fn is_whole(&self, length: u64) -> bool {
        self.gaps.is_empty() && self.data.len() as u64 == length
    }

    /// Returns whether the first `length` bytes are written.
    pub fn covers(&self, length: usize) -> bool {
        self.data.len() >= length && self.gaps.iter().all(|gap| gap.start >= length)
    }

    pub fn has_many_gaps(&self) -> bool {
        self.gaps.len() >= MAX_GAPS / 2
    }

    /// Takes each unwritten byte from the same offset in `old`.
    pub fn fill_from(&mut self, old: &[u8]) -> VfsResult<()> {
        let tail = self.data.len()..old.len();
        for gap in self.gaps.clone().into_iter().chain([tail]) {
            if gap.start < old.len() {
                self.write(gap.start, &old[gap.start..gap.end.min(old.len())])?;
            }
        }
        Ok(())
    }

    /// Copies this part's written bytes to the same offsets in the buffer `under`. The rest of `under` is unchanged.
    pub fn lay_over(&self, under: &mut [u8]) {
        let (end, mut from) = (self.data.len(), 0);
        for gap in self.gaps.iter().chain([&(end..end)]) {
            under[from..gap.start].copy_from_slice(&self.data[from..gap.start]);
            from = gap.end;
        }
    }

    /// Converts the part to [`Bytes`]. It counts against the memory budget until the last clone is dropped.
    pub fn into_bytes(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for Part {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
