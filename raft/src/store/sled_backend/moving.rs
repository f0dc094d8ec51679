//! Copies the live log into a new store, one slice at a time between write groups. Writes go to the old store until the
//! copy is complete.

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

/// A running copy of the log into a new store.
pub struct LogMove {
    new: TargetStore,
    /// The next entry to copy.
    next: u64,
    copied: u64,
}

/// The new store. A separate thread creates it, because the log must not wait while its file grows.
enum TargetStore {
    Pending(PendingStore),
    Ready(SledStore),
}

struct PendingStore(Receiver<io::Result<SledStore>>);

impl Drop for PendingStore {
    /// Waits for the thread, so that the folder can safely be removed or locked afterwards.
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

    /// Returns the new store, or `None` while it is being created.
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

    /// Records that the old store was truncated at `from`. The next slice truncates the new store before it copies.
    pub fn truncated(&mut self, from: u64) {
        self.next = self.next.min(from);
    }

    /// Copies the next slice. Returns whether the copy has caught up.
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

    /// Copies the metadata and marks the new store as the log. Returns it with the number of copied bytes.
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

/// Closes and removes the old store on a separate thread. Removing a file waits for the journal, which must not block
/// the log.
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
    /// Waits for the thread, so that stores can safely be created, removed or locked afterwards.
    fn drop(&mut self) {
        let _ = self.0.take().map(JoinHandle::join);
    }
}
