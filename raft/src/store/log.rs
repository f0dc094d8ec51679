//! openraft's log storage over a back end: votes and entries are durable before they are acknowledged.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use arc_swap::ArcSwapOption;
use openraft::alias::LogIdOf;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::oneshot;

use super::backend::{LogReads, Op, StoreContents};
use super::checksum::open_guarded;
use super::format::decode;
use super::io_thread::{IoThread, Writer};
use super::redb_backend;
use super::sled_backend::{self, SpaceBudget};
use super::tail::Tail;
use crate::blocking;
use crate::config::StoreChoice;
use crate::types::{LogId, RaftEntry, TypeConfig, Vote};

/// The size limit of one `limited_get_log_entries` call, in bytes.
const READ_BYTES: usize = 2 << 20;
/// The size limit of `try_get_log_entries`, which must return the whole range.
const NO_LIMIT: usize = usize::MAX;

struct LogMetadata {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
    tail: Tail,
}

struct Disk {
    /// The back end's read half. It must be dropped before `io`, which unlocks the data folder when it ends.
    reads: Box<dyn LogReads>,
    io: Box<dyn Writer>,
}

struct Inner {
    /// The reader and writer of the log on disk. `None` once the store is closed.
    disk: ArcSwapOption<Disk>,
    metadata: Mutex<LogMetadata>,
}

impl LogMetadata {
    /// Advances `last` to the last purged entry, if the log ends before that entry.
    ///
    /// This compares indexes, because log ids are ordered by term first. A deposed leader's uncommitted entries may
    /// have a higher term than a snapshot, but a lower index.
    fn advance_to_purged(&mut self) {
        if self.last.map(|last| last.index) <= self.purged.map(|purged| purged.index) {
            self.last = self.purged;
        }
    }

    fn is_purged(&self, index: u64) -> bool {
        self.purged.is_some_and(|purged| index <= purged.index)
    }
}

/// The Raft log and vote. Clones are cheap and refer to the same store.
#[derive(Clone)]
pub struct LogStore {
    inner: Arc<Inner>,
}

impl LogStore {
    /// Opens the store with the chosen engine. Fails if the folder holds the other engine's log.
    pub fn open_chosen(choice: StoreChoice, dir: &Path, guard: impl Send + 'static) -> io::Result<Self> {
        match choice {
            StoreChoice::Sled => Self::open_sled(dir, guard),
            StoreChoice::Redb => Self::open_redb(dir, guard),
        }
    }

    /// Opens the store on redb. `guard`, the folder's lock, is held until the writer has closed the store.
    pub fn open_redb(dir: &Path, guard: impl Send + 'static) -> io::Result<Self> {
        if sled_backend::exists(dir) {
            return Err(other_engine(dir, "sled", "redb"));
        }
        let (writer, reader, recovered) = open_guarded(dir, || redb_backend::open(dir))?;
        let io = IoThread::spawn(writer, guard)?;
        Self::open(Box::new(io), Box::new(reader), recovered)
    }

    /// Opens the store on sled. `guard`, the folder's lock, is held until the writer has closed the store.
    pub fn open_sled(dir: &Path, guard: impl Send + 'static) -> io::Result<Self> {
        Self::open_sled_within(dir, guard, SpaceBudget::default())
    }

    /// Like [`Self::open_sled`], with a custom bound on disk space.
    pub fn open_sled_within(dir: &Path, guard: impl Send + 'static, space: SpaceBudget) -> io::Result<Self> {
        if dir.join(redb_backend::FILE).exists() {
            return Err(other_engine(dir, "redb", "sled"));
        }
        let (writer, reader, recovered) = open_guarded(dir, || sled_backend::open(dir, space))?;
        let io = IoThread::spawn(writer, guard)?;
        Self::open(Box::new(io), Box::new(reader), recovered)
    }

    /// Creates a log store from a storage engine's writer and reader. `recovered` describes the data already stored.
    pub fn open(io: Box<dyn Writer>, reads: Box<dyn LogReads>, recovered: StoreContents) -> io::Result<Self> {
        let last = match recovered.present {
            Some((_, last)) => Some(read_one(&*reads, last)?.log_id),
            None => recovered.purged,
        };
        let metadata = LogMetadata {
            vote: recovered.vote,
            committed: recovered.committed,
            purged: recovered.purged,
            last,
            tail: Tail::default(),
        };
        let disk = ArcSwapOption::from_pointee(Disk { reads, io });
        Ok(LogStore { inner: Arc::new(Inner { disk, metadata: Mutex::new(metadata) }) })
    }

    /// Returns a guard that closes the store. Without one, the store closes with its last clone.
    pub fn close_guard(&self) -> CloseGuard {
        CloseGuard(self.clone())
    }

    /// If the log ends before `snapshot`, purges it up to there, which advances its end.
    ///
    /// A kill between installing a snapshot and purging leaves such a log. Peers would refuse this node if it reported
    /// a log end below the snapshot that it has acknowledged.
    pub async fn covered_by(&mut self, snapshot: LogId) -> io::Result<()> {
        let behind = self.metadata().last.is_none_or(|last| last.index < snapshot.index);
        if behind { RaftLogStorage::purge(self, snapshot).await } else { Ok(()) }
    }

    /// Returns a read-only view of the log's vote and bounds. The view does not keep the store open.
    pub fn view(&self) -> LogView {
        LogView(Arc::downgrade(&self.inner))
    }

    fn disk(&self) -> io::Result<Arc<Disk>> {
        self.inner.disk.load_full().ok_or_else(|| io::Error::other("the log is closed"))
    }

    fn metadata(&self) -> MutexGuard<'_, LogMetadata> {
        self.inner.metadata.lock().expect("no panic while the log's bookkeeping is locked")
    }

    /// Queues `op` and waits until it is written to disk.
    async fn write(&self, op: Op) -> io::Result<()> {
        let (answer, written) = oneshot::channel();
        let done = Box::new(move |result| {
            let _ = answer.send(result);
        });
        self.disk()?.io.push(op, done)?;
        written.await.map_err(|_| io::Error::other("the log's writer has ended"))?
    }

    /// Reads the available entries in `from..to`, up to about `max_bytes`. Disk reads run on the blocking pool.
    async fn read(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<RaftEntry>> {
        if let Some(entries) = self.read_tail(from, to, max_bytes) {
            return Ok(entries);
        }
        let store = self.clone();
        blocking::run(move || store.read_stored(from, to, max_bytes)).await
    }

    /// Reads entries from the in-memory cache. Returns `None` if the range begins before the first cached entry.
    fn read_tail(&self, from: u64, to: u64, max_bytes: usize) -> Option<Vec<RaftEntry>> {
        let metadata = self.metadata();
        let Some(last) = metadata.last else { return Some(Vec::new()) };
        let first = metadata.purged.map_or(0, |id| id.index + 1);
        let (from, to) = (from.max(first), to.min(last.index + 1));
        if from >= to {
            return Some(Vec::new());
        }
        metadata.tail.first().is_some_and(|tail| tail <= from).then(|| metadata.tail.range(from, to, max_bytes))
    }

    fn read_stored(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<RaftEntry>> {
        let (tail_first, from, to) = {
            let metadata = self.metadata();
            let Some(last) = metadata.last else { return Ok(Vec::new()) };
            let first = metadata.purged.map_or(0, |id| id.index + 1);
            let (from, to) = (from.max(first), to.min(last.index + 1));
            if from >= to {
                return Ok(Vec::new());
            }
            if metadata.tail.first().is_some_and(|tail| tail <= from) {
                return Ok(metadata.tail.range(from, to, max_bytes));
            }
            (metadata.tail.first(), from, to)
        };
        let disk_end = tail_first.map_or(to, |tail| tail.min(to));
        let stored = match self.disk()?.reads.entries(from..=disk_end - 1, max_bytes) {
            // A concurrent purge may have exposed a partly removed entry.
            Err(_) if self.metadata().is_purged(from) => return self.read_stored(from, to, max_bytes),
            stored => stored?,
        };
        let mut entries = stored.iter().map(|(_, bytes)| decode(bytes)).collect::<io::Result<Vec<RaftEntry>>>()?;
        let bytes: usize = stored.iter().map(|(_, bytes)| bytes.len()).sum();
        // The log need not begin where the range does.
        let next = entries.last().map_or(disk_end, |entry| entry.log_id.index + 1);
        if next == disk_end && disk_end < to && bytes < max_bytes {
            entries.extend(self.metadata().tail.range(next, to, max_bytes - bytes));
        }
        Ok(entries)
    }
}

/// Closes the store on drop, even if clones remain. Queued operations are still written.
pub struct CloseGuard(LogStore);

impl Drop for CloseGuard {
    fn drop(&mut self) {
        self.0.inner.disk.store(None);
    }
}

/// A weak, read-only view of the log's vote and bounds.
#[derive(Clone)]
pub struct LogView(Weak<Inner>);

impl LogView {
    /// Returns whether `request` may be sent to a follower. Returns false, which ends the append stream, in two cases:
    ///
    /// - The follower's next entry is purged, so the follower needs a snapshot.
    /// - This node has voted in a later term than the request's.
    ///
    /// The second case works around a race in openraft 0.10.0-alpha.37 (upstream #2245). openraft reads the commit
    /// index after it has checked its leadership, so a request may pair old entries with a later term's commit index.
    /// This check always sees that term's vote, because openraft saves the vote before it publishes the commit index.
    pub fn may_send(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        let Some(inner) = self.0.upgrade() else { return false };
        let metadata = inner.metadata.lock().expect("no panic while the log's bookkeeping is locked");
        let next = request.prev_log_id.map_or(0, |id| id.index + 1);
        let needs_snapshot = request.entries.is_empty() && metadata.is_purged(next);
        !needs_snapshot && metadata.vote.is_none_or(|vote| vote.leader_id.term <= request.vote.leader_id.term)
    }

    /// Returns the vote's term and the last entry's index, or `None` if the store is dropped.
    pub fn position(&self) -> Option<(u64, u64)> {
        let inner = self.0.upgrade()?;
        let metadata = inner.metadata.lock().expect("no panic while the log's bookkeeping is locked");
        Some((metadata.vote.as_ref().map_or(0, |vote| vote.leader_id.term), metadata.last.map_or(0, |id| id.index)))
    }
}

fn other_engine(dir: &Path, found: &str, asked: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidInput,
        format!(
            "the log in {} was created with {found}, but `[raft] store` says {asked}: set it to {found}, or remove this node from the \
             cluster, empty its data folder and join anew",
            dir.display()
        ),
    )
}

fn read_one(reads: &dyn LogReads, index: u64) -> io::Result<RaftEntry> {
    let found = reads.entries(index..=index, NO_LIMIT)?;
    let (_, bytes) = found.first().ok_or_else(|| io::Error::other("the last entry vanished while opening"))?;
    decode(bytes)
}

/// Converts a range to a half-open pair.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(before) => before + 1,
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(to) => *to,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + openraft::OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<RaftEntry>> {
        let (from, to) = bounds(&range);
        self.read(from, to, NO_LIMIT).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.metadata().vote)
    }

    /// Returns no entries if the range begins before the log does.
    ///
    /// After a failed append, openraft may resume its original replication command. The unpurged rest of that range
    /// would not follow the request's previous log id, and would leave a gap in the follower's log.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        let mut found = self.read(start, end, READ_BYTES).await?;
        // Check the result, not the purge point, because a purge may run concurrently.
        let follows = found.iter().zip(start..).take_while(|(entry, index)| entry.log_id.index == *index).count();
        found.truncate(follows);
        Ok(found)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let metadata = self.metadata();
        Ok(LogState { last_purged_log_id: metadata.purged, last_log_id: metadata.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("vote-not-written") {
            self.metadata().vote = Some(*vote);
            return Ok(());
        }
        self.write(Op::Vote(*vote)).await?;
        self.metadata().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<TypeConfig>>) -> io::Result<()> {
        self.metadata().committed = committed;
        self.disk()?.io.push(Op::Committed(committed), Box::new(|_| {}))
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.metadata().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + openraft::OptionalSend,
        I::IntoIter: openraft::OptionalSend,
    {
        let encoded = {
            let mut metadata = self.metadata();
            let mut last = metadata.last;
            let encoded = metadata.tail.append(entries.into_iter().inspect(|entry| last = Some(entry.log_id)));
            metadata.last = last;
            encoded
        };
        let Some((last, _)) = encoded.last().cloned() else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        let inner = Arc::downgrade(&self.inner);
        let done = Box::new(move |result: io::Result<()>| {
            if let (Ok(()), Some(inner)) = (&result, inner.upgrade()) {
                inner.metadata.lock().expect("no panic while the log's bookkeeping is locked").tail.written(last);
            }
            callback.io_completed(result);
        });
        self.disk()?.io.push(Op::Append(encoded), done)
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let index = last_log_id.map(|id| id.index);
        {
            let mut metadata = self.metadata();
            metadata.tail.truncate_after(index);
            if metadata.last.is_some_and(|last| index.is_none_or(|index| last.index > index)) {
                metadata.last = last_log_id;
                metadata.advance_to_purged();
            }
        }
        self.write(Op::TruncateAfter(index)).await?;
        // An append that was in flight may have advanced the tail's written index meanwhile.
        self.metadata().tail.truncate_after(index);
        Ok(())
    }

    /// Queues the purge without waiting. It need not be durable, and openraft blocks while it awaits this call.
    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        {
            let mut metadata = self.metadata();
            metadata.purged = metadata.purged.max(Some(log_id));
            metadata.advance_to_purged();
            metadata.tail.purge(log_id.index);
        }
        crate::metric::purged(log_id.index);
        self.disk()?.io.push(Op::Purged(log_id), Box::new(|_| {}))
    }
}
