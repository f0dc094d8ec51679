//! Compacts the Raft log by copying its unpurged entries into a new sled database. The copy runs in small steps between
//! writes. Writes go to the old database until the copy is complete.

use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::thread::JoinHandle;

use sled::{Batch, Tree};

use super::entries::{self, EntryScan};
use super::files::{self, SledStore};
use super::{KEY_COMMITTED, KEY_PURGED, KEY_VOTE, to_io};

/// The limits of one copy step, in entries and in bytes. The byte limit grows by twice the bytes appended since the
/// last step, so that the copy catches up.
const SLICE_ENTRIES: usize = 2_048;
const SLICE_BYTES: usize = 512 << 10;

/// The progress of copying the Raft log into a new sled database.
pub struct LogMove {
    new: TargetStore,
    /// The next entry to copy.
    next: u64,
    copied: u64,
}

/// The sled database that the Raft log is copied into. A separate thread creates it, so that preallocating its file
/// does not delay log writes.
enum TargetStore {
    Pending(PendingStore),
    Ready(SledStore),
}

struct PendingStore(Receiver<io::Result<SledStore>>);

impl Drop for PendingStore {
    /// Waits until the background thread has finished creating the database. The database's folder can then safely be
    /// removed or locked.
    fn drop(&mut self) {
        let _ = self.0.recv();
    }
}

impl LogMove {
    pub fn begin(parent: &Path, number: u64, runway: u64) -> io::Result<Self> {
        let (made, coming) = sync_channel(1);
        let parent = parent.to_owned();
        std::thread::Builder::new().name("flotilla-log-new".to_owned()).spawn(move || {
            let files = SledStore::make(&parent, number).and_then(|files| files.preallocate(runway).map(|()| files));
            let _ = made.send(files);
        })?;
        Ok(LogMove { new: TargetStore::Pending(PendingStore(coming)), next: 0, copied: 0 })
    }

    /// Returns the database that the log is copied into, or `None` while that database is being created.
    fn files(&mut self) -> io::Result<Option<&SledStore>> {
        if let TargetStore::Pending(coming) = &self.new {
            match coming.0.try_recv() {
                Ok(files) => self.new = TargetStore::Ready(files?),
                Err(TryRecvError::Empty) => return Ok(None),
                Err(TryRecvError::Disconnected) => return Err(io::Error::other("making a new store has failed")),
            }
        }
        Ok(if let TargetStore::Ready(files) = &self.new { Some(files) } else { None })
    }

    /// Records that the entries from index `from` on were removed from the old database. The next copy step first
    /// removes them from the new database too.
    pub fn truncated(&mut self, from: u64) {
        self.next = self.next.min(from);
    }

    /// Copies the next few log entries from `old` into the new database. Returns whether all entries are now copied.
    ///
    /// `first` is the first unpurged index. `written` is the number of bytes appended since the previous call.
    pub fn slice(&mut self, old: &Tree, first: u64, written: usize) -> io::Result<bool> {
        let mut next = self.next.max(first);
        let Some(files) = self.files()? else { return Ok(false) };
        let mut batch = Batch::default();
        entries::remove(&files.tree, &mut batch, next, u64::MAX, usize::MAX)?;
        files.tree.apply_batch(std::mem::take(&mut batch)).map_err(to_io)?;
        let (mut count, mut bytes) = (0, 0);
        let mut scan = EntryScan::new(old, next..=u64::MAX);
        while count < SLICE_ENTRIES && bytes < SLICE_BYTES + 2 * written {
            let Some(found) = scan.next() else { break };
            let (index, entry) = found?;
            entries::put(&mut batch, index, &entry)?;
            next = index + 1;
            count += 1;
            bytes += entry.len();
        }
        let all = scan.next().is_none();
        files.tree.apply_batch(batch).map_err(to_io)?;
        files.sync()?;
        self.next = next;
        self.copied += bytes as u64;
        Ok(all)
    }

    /// Copies the log's metadata from `old`, and marks the new database as complete. Returns the new database and the
    /// number of bytes copied.
    pub fn finish(self, old: &Tree) -> io::Result<(SledStore, u64)> {
        let TargetStore::Ready(files) = self.new else {
            return Err(io::Error::other("the new store is not there yet"));
        };
        let mut batch = Batch::default();
        for key in [KEY_VOTE, KEY_COMMITTED, KEY_PURGED] {
            if let Some(value) = old.get(key).map_err(to_io)? {
                batch.insert(key, value);
            }
        }
        files.tree.apply_batch(batch).map_err(to_io)?;
        files.complete()?;
        Ok((files, self.copied))
    }
}

/// Closes and removes the old sled database after a compaction. This runs on a separate thread, because removing a file
/// waits for the file system's journal and would delay log writes.
#[derive(Default)]
pub struct StoreCleanup(Option<JoinHandle<()>>);

impl StoreCleanup {
    pub fn begin(parent: &Path, left: SledStore, number: u64) -> io::Result<Self> {
        let parent = parent.to_owned();
        let remove = move || {
            drop(left);
            if let Err(error) = files::remove_others(&parent, number) {
                tracing::warn!(%error, "the log's former store file could not be removed");
            }
        };
        std::thread::Builder::new()
            .name("flotilla-log-old".to_owned())
            .spawn(remove)
            .map(|thread| StoreCleanup(Some(thread)))
    }

    pub fn is_running(&self) -> bool {
        self.0.as_ref().is_some_and(|thread| !thread.is_finished())
    }
}

impl Drop for StoreCleanup {
    /// Waits for the thread that removes the old database. Databases can then safely be created, removed or locked.
    fn drop(&mut self) {
        let _ = self.0.take().map(JoinHandle::join);
    }
}
