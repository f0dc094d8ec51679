//! An in-memory disk under the real log store. A power cut loses some or all unsynced writes. A sync may be slow or
//! fail.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use flotilla_raft::testing::simulation::{LogBackend, LogReads, Op, StoreContents, WriteCallback, Writer};
use flotilla_raft::testing::{LogId, LogStore, Vote};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::rng::Rng;

/// The maximum number of operations that are written as one batch, as in the real IO thread.
const GROUP: usize = 512;

/// The contents of a disk.
#[derive(Clone, Default)]
struct Image {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, Bytes>,
}

impl Image {
    fn apply(&mut self, ops: &[Op]) {
        for op in ops {
            match op {
                Op::Append(entries) => self.entries.extend(entries.iter().cloned()),
                Op::Vote(vote) => self.vote = Some(*vote),
                Op::Committed(committed) => self.committed = *committed,
                Op::TruncateAfter(None) => self.entries.clear(),
                Op::TruncateAfter(Some(index)) => drop(self.entries.split_off(&(index + 1))),
                Op::Purged(id) => {
                    self.purged = self.purged.max(Some(*id));
                    self.entries = self.entries.split_off(&(id.index + 1));
                }
            }
        }
    }
}

struct Inner {
    /// The contents that survive a power cut.
    durable: Image,
    /// The contents that the process reads, including unsynced writes.
    current: Image,
    /// The batches of operations that are written but not synced, oldest first.
    unsynced: Vec<Vec<Op>>,
    rng: Rng,
    /// Longest time of a write and a sync, in ms.
    slow_ms: u64,
    /// The next sync fails.
    fail: bool,
    pub lost_groups: u64,
}

impl Inner {
    fn sync(&mut self) {
        for ops in std::mem::take(&mut self.unsynced) {
            self.durable.apply(&ops);
        }
    }
}

/// A node's simulated disk. It keeps its contents when the node's process restarts.
pub struct Disk {
    inner: Mutex<Inner>,
}

impl Disk {
    pub fn new(rng: Rng) -> Arc<Self> {
        let inner = Inner {
            durable: Image::default(),
            current: Image::default(),
            unsynced: Vec::new(),
            rng,
            slow_ms: 0,
            fail: false,
            lost_groups: 0,
        };
        Arc::new(Disk { inner: Mutex::new(inner) })
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no panic while the disk is locked")
    }

    pub fn set_slow(&self, ms: u64) {
        self.inner().slow_ms = ms;
    }

    pub fn fail_next_sync(&self) {
        self.inner().fail = true;
    }

    /// Returns the number of write batches that were lost in power cuts.
    pub fn lost_groups(&self) -> u64 {
        self.inner().lost_groups
    }

    /// Simulates a power cut. A random prefix of the unsynced write batches survives.
    pub fn power_cut(&self) {
        let inner = &mut *self.inner();
        let kept = if inner.rng.permille(500) { 0 } else { inner.rng.below(inner.unsynced.len() as u64 + 1) };
        for ops in inner.unsynced.iter().take(kept as usize) {
            inner.durable.apply(ops);
        }
        inner.lost_groups += inner.unsynced.len() as u64 - kept;
        inner.unsynced.clear();
        inner.current = inner.durable.clone();
        inner.fail = false;
    }

    /// Simulates a kill. All writes survive in the kernel's cache.
    pub fn process_ended(&self) {
        self.inner().fail = false;
    }

    /// Returns another disk with what this one has synced.
    pub fn copy(&self, rng: Rng) -> Arc<Self> {
        let copy = Disk::new(rng);
        copy.inner().durable = self.inner().durable.clone();
        copy.power_cut();
        copy
    }

    /// Opens a log store on this disk. Call it on the node's runtime, because it spawns the writer task.
    pub fn open(self: &Arc<Self>) -> io::Result<LogStore> {
        // The product syncs what a killed process has left, because it may acknowledge those entries without a write.
        self.inner().sync();
        let queue = Arc::new(Queue::default());
        tokio::spawn(write_all(Arc::clone(self), Arc::clone(&queue)));
        self.open_with(queue)
    }

    /// Opens a log store whose writes never complete.
    pub fn open_read_only(self: &Arc<Self>) -> io::Result<LogStore> {
        self.open_with(Arc::default())
    }

    fn open_with(self: &Arc<Self>, queue: Arc<Queue>) -> io::Result<LogStore> {
        let recovered = {
            let inner = self.inner();
            let image = &inner.current;
            let ends = image.entries.first_key_value().zip(image.entries.last_key_value());
            let present = ends.map(|((first, _), (last, _))| (*first, *last));
            if let Some((first, last)) = present
                && last - first + 1 != image.entries.len() as u64
            {
                return Err(io::Error::other(format!("the log has a gap between {first} and {last}")));
            }
            StoreContents { vote: image.vote, committed: image.committed, purged: image.purged, present }
        };
        LogStore::open(Box::new(QueueWriter(queue)), Box::new(Reads(Arc::clone(self))), recovered)
    }

    /// Draws random durations for the next write and for its sync.
    fn takes(&self) -> (Duration, Duration) {
        let inner = &mut *self.inner();
        let most = inner.slow_ms;
        let mut one = || if most == 0 { inner.rng.below(3) / 2 } else { inner.rng.between(most / 4, most) };
        (Duration::from_millis(one() / 2), Duration::from_millis(one()))
    }
}

struct Reads(Arc<Disk>);

impl LogReads for Reads {
    fn entries(&self, range: RangeInclusive<u64>, max_bytes: usize) -> io::Result<Vec<(u64, Bytes)>> {
        let inner = self.0.inner();
        let (mut found, mut bytes): (Vec<(u64, Bytes)>, usize) = (Vec::new(), 0);
        for (index, entry) in inner.current.entries.range(range) {
            let gap = found.last().is_some_and(|(last, _)| last + 1 != *index);
            if gap {
                return Err(io::Error::other(format!("the log has a gap before {index}")));
            }
            if bytes > 0 && bytes + entry.len() > max_bytes {
                break;
            }
            bytes += entry.len();
            found.push((*index, entry.clone()));
        }
        Ok(found)
    }
}

struct Backend(Arc<Disk>);

impl LogBackend for Backend {
    fn write(&mut self, ops: &[Op]) -> io::Result<()> {
        let inner = &mut *self.0.inner();
        inner.current.apply(ops);
        inner.unsynced.push(ops.to_vec());
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let inner = &mut *self.0.inner();
        if inner.fail {
            return Err(io::Error::other("the disk says no (simulated)"));
        }
        inner.sync();
        Ok(())
    }

    fn maintain(&mut self) -> io::Result<bool> {
        Ok(false)
    }
}

#[derive(Default)]
struct Queue {
    requests: Mutex<VecDeque<(Op, WriteCallback)>>,
    bell: Notify,
}

struct QueueWriter(Arc<Queue>);

impl Writer for QueueWriter {
    fn push(&self, op: Op, done: WriteCallback) -> io::Result<()> {
        self.0.requests.lock().expect("no panic while the queue is locked").push_back((op, done));
        self.0.bell.notify_one();
        Ok(())
    }
}

/// Simulates the log store's IO thread. Writes the queued operations as one batch, syncs once, and completes them in
/// order.
async fn write_all(disk: Arc<Disk>, queue: Arc<Queue>) {
    let mut backend = Backend(Arc::clone(&disk));
    loop {
        let group: Vec<(Op, WriteCallback)> = {
            let mut requests = queue.requests.lock().expect("no panic while the queue is locked");
            let count = requests.len().min(GROUP);
            requests.drain(..count).collect()
        };
        if group.is_empty() {
            queue.bell.notified().await;
            continue;
        }
        let (ops, dones): (Vec<Op>, Vec<WriteCallback>) = group.into_iter().unzip();
        let result = write_group(&disk, &mut backend, &ops).await;
        for done in dones {
            done(result.as_ref().map(|_| ()).map_err(|error| io::Error::new(error.kind(), error.to_string())));
        }
        if result.is_err() {
            // As the product's writer: nothing is written any more.
            loop {
                let refused: Vec<_> = queue.requests.lock().expect("not poisoned").drain(..).collect();
                for (_, done) in refused {
                    done(Err(io::Error::other("the disk has failed (simulated)")));
                }
                queue.bell.notified().await;
            }
        }
    }
}

async fn write_group(disk: &Disk, backend: &mut Backend, ops: &[Op]) -> io::Result<()> {
    let (write, sync) = disk.takes();
    if !write.is_zero() {
        sleep(write).await;
    }
    backend.write(ops)?;
    if !ops.iter().any(Op::needs_sync) {
        return Ok(());
    }
    if !sync.is_zero() {
        sleep(sync).await;
    }
    backend.sync()
}
