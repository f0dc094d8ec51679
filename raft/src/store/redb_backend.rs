//! Stores the Raft log in redb. The file `log.redb` has one table for entries and one for metadata.
//!
//! Writes stay in one open transaction until `sync` commits it. So each batch of writes is atomic and costs one
//! `fdatasync`. The file is created under a temporary name and renamed when complete. redb syncs the file, but never
//! its folder.
//!
//! redb reuses freed pages and truncates the file when it can, so the log never has to be copied into a new file. After
//! a process was killed, redb scans the file on the next open.

use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use redb::{Database, ReadableDatabase, ReadableTable, Table, TableDefinition, WriteTransaction};

use super::backend::{LogBackend, LogReads, Op, StoreContents};
use super::checksum::{add_checksum, damaged, is_damage_error, verify_checksum};
use super::format::{self, DiskFormat};
use crate::folder::sync_dir;
use crate::metric;

/// Entries by index, each with its own checksum.
const ENTRIES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("entries");
const REST: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("rest");
const VOTE: &str = "vote";
const COMMITTED: &str = "committed";
const PURGED: &str = "purged";

pub const FILE: &str = "log.redb";
const TEMP_FILE: &str = "log.redb.new";
/// The size of redb's page cache, in bytes. `LogStore` has its own cache for the newest entries.
const CACHE: usize = 64 << 20;
/// The number of purged entries removed per maintenance step.
const PURGE_SLICE: usize = 2_048;

pub struct RedbWriter {
    db: Arc<Database>,
    /// The transaction with all writes since the last sync.
    open: Option<WriteTransaction>,
    purged: Option<u64>,
}

pub struct RedbReader {
    db: Arc<Database>,
}

/// Opens or creates the store, and validates its contents.
pub fn open(dir: &Path) -> io::Result<(RedbWriter, RedbReader, StoreContents)> {
    let fresh = !dir.exists();
    fs::create_dir_all(dir)?;
    if fresh {
        sync_dir(dir.parent().unwrap_or(Path::new("/")))?;
    }
    let (path, making) = (dir.join(FILE), dir.join(TEMP_FILE));
    if !path.exists() {
        make(&making)?;
        fs::rename(&making, &path)?;
        sync_dir(dir)?;
    }
    if making.exists() {
        fs::remove_file(&making)?;
    }
    let db = Arc::new(builder().open(&path).map_err(|error| to_io(error.into()))?);
    let recovered = recover(&db).map_err(to_io)?;
    let writer = RedbWriter { db: Arc::clone(&db), open: None, purged: recovered.purged.map(|id| id.index) };
    Ok((writer, RedbReader { db }, recovered))
}

fn builder() -> redb::Builder {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE);
    builder
}

/// Creates an empty store, replacing any partial one that a crash left.
fn make(path: &Path) -> io::Result<()> {
    if path.exists() {
        fs::remove_file(path)?;
    }
    let make = || -> Result<(), redb::Error> {
        let db = builder().create(path)?;
        let write = db.begin_write()?;
        write.open_table(ENTRIES)?;
        write.open_table(REST)?;
        write.commit()?;
        Ok(())
    };
    make().map_err(to_io)?;
    fs::File::open(path)?.sync_all()
}

fn recover(db: &Database) -> Result<StoreContents, redb::Error> {
    let read = db.begin_read()?;
    let rest = read.open_table(REST)?;
    let mut recovered = StoreContents {
        vote: value(&rest, VOTE)?,
        committed: value(&rest, COMMITTED)?,
        purged: value(&rest, PURGED)?,
        present: None,
    };
    let first = recovered.purged.map_or(0, |id| id.index + 1);
    let mut next = recovered.purged.map(|_| first);
    for found in read.open_table(ENTRIES)?.range(first..)? {
        let (index, bytes) = found?;
        let index = index.value();
        if let Some(next) = next.filter(|next| *next != index) {
            return Err(damaged(format!("entries {next} to {} are missing", index - 1)).into());
        }
        check(index, bytes.value())?;
        next = Some(index + 1);
        recovered.present = Some((recovered.present.map_or(index, |(first, _)| first), index));
    }
    Ok(recovered)
}

/// Verifies an entry's checksum and returns the bytes after it.
fn check(index: u64, bytes: &[u8]) -> io::Result<&[u8]> {
    verify_checksum(bytes).ok_or_else(|| damaged(format!("entry {index} does not match its checksum")))
}

fn value<T: DiskFormat>(
    rest: &impl ReadableTable<&'static str, &'static [u8]>,
    key: &'static str,
) -> Result<Option<T>, redb::Error> {
    let Some(bytes) = rest.get(key)? else { return Ok(None) };
    let body = verify_checksum(bytes.value()).ok_or_else(|| damaged("a value's checksum is wrong".to_owned()))?;
    Ok(Some(format::decode(body).map_err(|error| damaged(error.to_string()))?))
}

fn to_io(error: redb::Error) -> io::Error {
    match error {
        redb::Error::Io(error) if error.kind() != io::ErrorKind::InvalidData || is_damage_error(&error) => error,
        redb::Error::Io(_) | redb::Error::Corrupted(_) => damaged(error.to_string()),
        other => io::Error::other(other),
    }
}

impl RedbWriter {
    fn begin(&mut self) -> Result<&WriteTransaction, redb::Error> {
        if self.open.is_none() {
            self.open = Some(self.db.begin_write()?);
        }
        Ok(self.open.as_ref().expect("it was just begun"))
    }

    fn add(&mut self, ops: &[Op]) -> Result<(), redb::Error> {
        let write = self.begin()?;
        let (mut entries, mut rest) = (write.open_table(ENTRIES)?, write.open_table(REST)?);
        let mut purged = None;
        for op in ops {
            match op {
                Op::Append(appended) => {
                    for (index, entry) in appended {
                        entries.insert(index, add_checksum(entry).as_slice())?;
                    }
                }
                Op::Vote(vote) => put(&mut rest, VOTE, vote)?,
                Op::Committed(Some(id)) => put(&mut rest, COMMITTED, id)?,
                Op::Committed(None) => drop(rest.remove(COMMITTED)?),
                Op::TruncateAfter(index) => entries.retain_in(index.map_or(0, |index| index + 1).., |_, _| false)?,
                Op::Purged(id) => {
                    put(&mut rest, PURGED, id)?;
                    purged = Some(id.index);
                }
            }
        }
        drop((entries, rest));
        self.purged = self.purged.max(purged);
        Ok(())
    }

    /// Removes one slice of purged entries. Returns whether more may remain.
    fn purge_slice(&mut self) -> Result<bool, redb::Error> {
        let Some(purged) = self.purged else { return Ok(false) };
        let write = self.begin()?;
        let mut entries = write.open_table(ENTRIES)?;
        let slice: Vec<u64> = {
            let found = entries.range(..=purged)?.take(PURGE_SLICE);
            found.map(|found| found.map(|(index, _)| index.value())).collect::<Result<_, _>>()?
        };
        for index in &slice {
            entries.remove(index)?;
        }
        Ok(slice.len() == PURGE_SLICE)
    }
}

fn put<T: DiskFormat>(
    rest: &mut Table<'_, &'static str, &'static [u8]>,
    key: &'static str,
    value: &T,
) -> Result<(), redb::Error> {
    rest.insert(key, add_checksum(&format::encode(value)).as_slice())?;
    Ok(())
}

impl LogBackend for RedbWriter {
    fn write(&mut self, ops: &[Op]) -> io::Result<()> {
        self.add(ops).map_err(to_io)
    }

    fn sync(&mut self) -> io::Result<()> {
        if let Some(write) = self.open.take() {
            write.commit().map_err(|error| to_io(error.into()))?;
            metric::fsync();
        }
        Ok(())
    }

    /// Deletes a batch of the entries that a purge has marked as obsolete. The deletion becomes durable with the next
    /// sync.
    fn maintain(&mut self) -> io::Result<bool> {
        self.purge_slice().map_err(to_io)
    }
}

impl LogReads for RedbReader {
    fn entries(&self, range: RangeInclusive<u64>, max_bytes: usize) -> io::Result<Vec<(u64, Bytes)>> {
        let read = || -> Result<_, redb::Error> {
            let (mut taken, mut bytes, mut next) = (Vec::new(), 0, None);
            for found in self.db.begin_read()?.open_table(ENTRIES)?.range(range)? {
                let (index, sealed) = found?;
                let index = index.value();
                let entry = check(index, sealed.value())?;
                if next.is_some_and(|next| index != next) || (bytes > 0 && bytes + entry.len() > max_bytes) {
                    break;
                }
                bytes += entry.len();
                next = Some(index + 1);
                taken.push((index, Bytes::copy_from_slice(entry)));
            }
            Ok(taken)
        };
        read().map_err(to_io)
    }
}
