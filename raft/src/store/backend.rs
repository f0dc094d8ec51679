//! The interface of a storage engine for the log. It has one writer, the IO thread, and many readers.

use std::io;
use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::types::{LogId, Vote};

/// One write operation on the log store.
#[derive(Clone, Debug)]
pub enum Op {
    /// Encoded entries at consecutive indexes.
    Append(Vec<(u64, Bytes)>),
    Vote(Vote),
    /// Saves the commit index. This never causes a sync, so it becomes durable with a later write.
    Committed(Option<LogId>),
    /// Removes all entries above the index.
    TruncateAfter(Option<u64>),
    /// Records a purge. [`LogBackend::maintain`] later removes the entries in slices.
    Purged(LogId),
}

impl Op {
    /// Returns whether the operation must be durable before it is acknowledged.
    pub fn needs_sync(&self) -> bool {
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("no-sync") {
            return false;
        }
        !matches!(self, Op::Committed(_) | Op::Purged(_))
    }
}

/// The contents of the store when it was opened.
#[derive(Clone, Debug, Default)]
pub struct StoreContents {
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    /// The first and last stored index. The entries are contiguous and have valid checksums.
    pub present: Option<(u64, u64)>,
}

/// The write half of a back end. The IO thread owns it.
pub trait LogBackend: Send + 'static {
    /// Writes `ops` in order. A crash leaves a prefix of them, which may end between two entries of an append.
    fn write(&mut self, ops: &[Op]) -> io::Result<()>;
    /// Makes all earlier writes durable, also against a power cut.
    fn sync(&mut self) -> io::Result<()>;
    /// Does one short step of maintenance, such as removing purged entries or reclaiming space. Returns whether more
    /// remains.
    fn maintain(&mut self) -> io::Result<bool>;
}

/// The read half of a back end.
pub trait LogReads: Send + Sync + 'static {
    /// Reads consecutive encoded log entries and verifies their checksums. Starts at the first stored entry in `range`,
    /// and stops after about `max_bytes`.
    fn entries(&self, range: RangeInclusive<u64>, max_bytes: usize) -> io::Result<Vec<(u64, Bytes)>>;
}
