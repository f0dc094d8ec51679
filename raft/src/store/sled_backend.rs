//! Stores the Raft log in sled 0.34.7, with workarounds for durability and disk usage.
//!
//! - sled's `flush` never calls fsync, and lost acknowledged entries in eight of eight power cuts. So queued writes are
//!   applied in order to one tree and flushed. Then `fdatasync` is called on a separate descriptor of sled's file.
//! - Values stay below 4 KiB. Otherwise sled would write blob files, which it never syncs.
//! - sled's file never shrinks, so the log is periodically copied into a new database.

mod entries;
mod files;
mod moving;

use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use sled::{Batch, Tree};

use self::entries::EntryScan;
use self::files::SledStore;
use self::moving::{LogMove, StoreCleanup};
use super::backend::{LogBackend, LogReads, Op, StoreContents};
use super::checksum::{add_checksum, damaged, verify_checksum};
use super::format::{self, DiskFormat};
use crate::types::{LogId, Vote};

const KEY_VOTE: &[u8] = b"v";
const KEY_COMMITTED: &[u8] = b"c";
const KEY_PURGED: &[u8] = b"p";
/// The number of purged keys removed per maintenance step. Purging 10,000 entries at once blocked the writer for 82 to
/// 138 ms.
const PURGE_SLICE: usize = 512;

/// The disk space to preallocate for a sled database: `factor` times the size of its initial entries, plus `floor`
/// bytes. When only a quarter is left, the log is compacted by copying it into a new database.
#[derive(Clone, Copy, Debug)]
pub struct SpaceBudget {
    pub floor: u64,
    pub factor: u64,
}

impl Default for SpaceBudget {
    fn default() -> Self {
        // A copy takes 1.55 times its entries' size. With a factor of 2, a large log would move again immediately.
        SpaceBudget { floor: 16 << 20, factor: 4 }
    }
}

pub struct SledWriter {
    dir: PathBuf,
    /// The background removal of the previous sled database. It must be dropped before `files`, so that the log stays
    /// locked until the removal has finished.
    cleanup: StoreCleanup,
    files: SledStore,
    readers: Arc<ArcSwap<Tree>>,
    purged: Option<u64>,
    space: SpaceBudget,
    /// The total size of the entries, in bytes, when the current sled database was created or opened.
    live: u64,
    /// The bytes of entries appended since the log last began to be copied into a new sled database.
    appended: u64,
    moving: Option<LogMove>,
    /// The bytes of entries appended since the last step of copying the log into a new sled database.
    written: usize,
}

pub struct SledReader {
    tree: Arc<ArcSwap<Tree>>,
}

/// Returns whether the folder holds a sled log, even a partly created one.
pub fn exists(dir: &Path) -> bool {
    files::exists(dir)
}

/// Opens or creates the store, and validates its contents.
pub fn open(dir: &Path, space: SpaceBudget) -> io::Result<(SledWriter, SledReader, StoreContents)> {
    let files = files::open_current(dir)?;
    let (recovered, live) = recover(&files.tree)?;
    let readers = Arc::new(ArcSwap::from_pointee(files.tree.clone()));
    let reader = SledReader { tree: Arc::clone(&readers) };
    let writer = SledWriter {
        dir: dir.to_owned(),
        files,
        readers,
        purged: recovered.purged.map(|id| id.index),
        space,
        live,
        appended: 0,
        moving: None,
        cleanup: StoreCleanup::default(),
        written: 0,
    };
    match writer.files.preallocate(writer.preallocation()) {
        Err(error) if error.kind() == io::ErrorKind::StorageFull => {
            tracing::warn!(event = "log_disk_nearly_full", %error, "no room to write the log's room in advance: commits may be slow");
        }
        laid => laid?,
    }
    Ok((writer, reader, recovered))
}

/// Validates the tree. Returns its contents and the total size of its entries.
fn recover(tree: &Tree) -> io::Result<(StoreContents, u64)> {
    let vote = read_key::<Vote>(tree, KEY_VOTE)?;
    let committed = read_key::<LogId>(tree, KEY_COMMITTED)?;
    let purged = read_key::<LogId>(tree, KEY_PURGED)?;
    let first = purged.map_or(0, |id| id.index + 1);
    let mut present: Option<(u64, u64)> = None;
    let mut bytes = 0;
    for found in EntryScan::new(tree, first..=u64::MAX) {
        let (index, entry) = found?;
        bytes += entry.len() as u64;
        match &mut present {
            Some((_, last)) if *last + 1 == index => *last = index,
            Some((_, last)) => return Err(damaged(format!("entries {} to {} are missing", *last + 1, index - 1))),
            None if purged.is_some() && index != first => {
                return Err(damaged(format!("entries {first} to {} are missing", index - 1)));
            }
            None => present = Some((index, index)),
        }
    }
    Ok((StoreContents { vote, committed, purged, present }, bytes))
}

fn to_io(error: sled::Error) -> io::Error {
    match error {
        sled::Error::Io(error) => error,
        other => damaged(other.to_string()),
    }
}

fn read_key<T: DiskFormat>(tree: &Tree, key: &[u8]) -> io::Result<Option<T>> {
    let Some(bytes) = tree.get(key).map_err(to_io)? else { return Ok(None) };
    let body = verify_checksum(&bytes).ok_or_else(|| damaged("a value's checksum is wrong".to_owned()))?;
    format::decode(body).map(Some).map_err(|error| damaged(error.to_string()))
}

fn write_key<T: DiskFormat>(tree: &Tree, key: &[u8], value: &T) -> io::Result<()> {
    tree.insert(key, add_checksum(&format::encode(value))).map(drop).map_err(to_io)
}

impl SledWriter {
    fn apply(&mut self, op: &Op) -> io::Result<()> {
        let tree = &self.files.tree;
        match op {
            Op::Append(appended) => {
                let bytes = appended.iter().map(|(_, entry)| entry.len()).sum::<usize>();
                self.written += bytes;
                self.appended += bytes as u64;
                appended.iter().try_for_each(|(index, entry)| entries::insert(tree, *index, entry))?;
            }
            Op::Vote(vote) => write_key(tree, KEY_VOTE, vote)?,
            Op::Committed(Some(id)) => write_key(tree, KEY_COMMITTED, id)?,
            Op::Committed(None) => _ = tree.remove(KEY_COMMITTED).map_err(to_io)?,
            Op::TruncateAfter(index) => {
                let from = index.map_or(0, |index| index + 1);
                let mut batch = Batch::default();
                entries::remove(tree, &mut batch, from, u64::MAX, usize::MAX)?;
                tree.apply_batch(batch).map_err(to_io)?;
                if let Some(moving) = &mut self.moving {
                    moving.truncated(from);
                }
            }
            Op::Purged(id) => {
                write_key(tree, KEY_PURGED, id)?;
                self.purged = Some(id.index);
            }
        }
        Ok(())
    }

    /// Deletes up to `PURGE_SLICE` keys of purged log entries. Returns whether more may remain.
    fn purge_slice(&mut self) -> io::Result<bool> {
        let Some(purged) = self.purged else { return Ok(false) };
        let mut batch = Batch::default();
        let removed = entries::remove(&self.files.tree, &mut batch, 0, purged, PURGE_SLICE)?;
        self.files.tree.apply_batch(batch).map_err(to_io)?;
        Ok(removed == PURGE_SLICE)
    }

    /// Returns the disk space to preallocate for a sled database, in bytes.
    fn preallocation(&self) -> u64 {
        self.live * self.space.factor + self.space.floor
    }

    /// Starts to compact the log by copying it into a new sled database. Does so only if little preallocated space is
    /// left, and enough was appended since the last compaction. Returns whether work remains.
    fn move_if_large(&mut self) -> io::Result<bool> {
        let (used, left) = self.files.extent()?;
        metrics::gauge!("flotilla_raft_log_bytes").set((used + left) as f64);
        if left >= self.preallocation() / 4 || self.appended < self.space.floor / 4 {
            return Ok(false);
        }
        if self.cleanup.is_running() {
            return Ok(true);
        }
        self.appended = 0;
        tracing::info!(event = "log_move_begins", used, left, "the log moves into a new store file");
        match LogMove::begin(&self.dir, self.files.number() + 1, self.preallocation()) {
            Ok(moving) => self.moving = Some(moving),
            Err(error) => self.give_up_moving(&error)?,
        }
        Ok(self.moving.is_some())
    }

    /// Aborts copying the log into a new sled database. The copy is retried after enough further writes.
    ///
    /// Fails if the new database's `COMPLETE` marker cannot be removed. The next start may then open that database, so
    /// the old one must accept no more writes.
    fn give_up_moving(&mut self, error: &io::Error) -> io::Result<()> {
        tracing::warn!(event = "log_move_failed", %error, "the log stays in its file, which is larger than it needs to be");
        self.moving = None;
        files::remove_marker(&self.dir, self.files.number() + 1)?;
        if let Err(error) = files::remove_others(&self.dir, self.files.number()) {
            tracing::warn!(%error, "a store file that nobody needs could not be removed");
        }
        Ok(())
    }

    /// Copies the next entries into the new sled database, and switches to it once it has all. Returns whether more
    /// work remains. A failed copy discards only the new database.
    fn move_slice(&mut self, mut moving: LogMove) -> io::Result<bool> {
        let from = self.purged.map_or(0, |purged| purged + 1);
        match moving.slice(&self.files.tree, from, std::mem::take(&mut self.written)) {
            Ok(false) => self.moving = Some(moving),
            Ok(true) => match moving.finish(&self.files.tree) {
                Ok((files, live)) => self.moved(files, live),
                Err(error) => self.give_up_moving(&error)?,
            },
            Err(error) => self.give_up_moving(&error)?,
        }
        Ok(true)
    }

    fn moved(&mut self, files: SledStore, live: u64) {
        self.readers.store(Arc::new(files.tree.clone()));
        let left = std::mem::replace(&mut self.files, files);
        self.live = live;
        tracing::info!(event = "log_moved", live);
        metrics::counter!("flotilla_raft_log_moves_total").increment(1);
        match StoreCleanup::begin(&self.dir, left, self.files.number()) {
            Ok(leaving) => self.cleanup = leaving,
            Err(error) => tracing::warn!(%error, "the log's former store file is removed with the next one"),
        }
    }
}

impl LogBackend for SledWriter {
    fn write(&mut self, ops: &[Op]) -> io::Result<()> {
        ops.iter().try_for_each(|op| self.apply(op))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.files.sync()
    }

    fn maintain(&mut self) -> io::Result<bool> {
        if self.purge_slice()? {
            return Ok(true);
        }
        match self.moving.take() {
            Some(moving) => self.move_slice(moving),
            None => self.move_if_large(),
        }
    }
}

impl LogReads for SledReader {
    fn entries(&self, range: RangeInclusive<u64>, max_bytes: usize) -> io::Result<Vec<(u64, Bytes)>> {
        let (mut taken, mut bytes, mut next) = (Vec::new(), 0, None);
        for found in EntryScan::new(&self.tree.load_full(), range) {
            let (index, entry) = found?;
            if next.is_some_and(|next| index != next) || (bytes > 0 && bytes + entry.len() > max_bytes) {
                break;
            }
            bytes += entry.len();
            next = Some(index + 1);
            taken.push((index, entry));
        }
        Ok(taken)
    }
}
