//! Manages the numbered sled databases, each in a folder `sled.N`. The Raft log is in the highest-numbered folder that
//! contains the marker file `COMPLETE`. All other such folders are removed.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use sled::{Db, Tree};

use super::{damaged, recover, to_io};
use crate::folder::sync_dir;
use crate::metric;

/// The marker file of a folder that holds the whole log. It is created last, and synced with the folder.
const COMPLETE: &str = "COMPLETE";

/// The name of a marker file that exists in the log folder while the first sled database is being created. No write has
/// been acknowledged at that stage, so any files that a power cut leaves can be discarded.
const MAKING: &str = "MAKING";

/// The size of a sled segment. An unused one begins with zeros.
const SEGMENT: u64 = 512 << 10;
const SEGMENT_HEADER: usize = 20;

/// An open sled database in a folder `sled.N`.
pub struct SledStore {
    number: u64,
    dir: PathBuf,
    db: Db,
    pub tree: Tree,
    file: File,
}

impl SledStore {
    fn open(parent: &Path, number: u64) -> io::Result<Self> {
        let dir = folder(parent, number);
        fs::create_dir_all(&dir)?;
        remove_generating(&dir)?;
        trim_preallocation(&dir)?;
        // A killed process leaves unsynced writes, and sled syncs a snapshot of them when it opens. Sync the writes
        // first, or a power cut could leave a snapshot that refers to lost data.
        sync_files(&dir)?;
        let db = sled::Config::new().path(&dir).flush_every_ms(None).cache_capacity(64 << 20).open().map_err(to_io)?;
        let tree = db.open_tree(b"raft").map_err(to_io)?;
        db.flush().map_err(to_io)?;
        // sled never syncs its `conf` file, but reports damage if it is missing.
        sync_files(&dir)?;
        sync_dir(&dir)?;
        sync_dir(parent)?;
        let file = File::open(dir.join("db"))?;
        report_blobs(&dir)?;
        Ok(SledStore { number, dir, db, tree, file })
    }

    /// Creates an empty sled database. A starting node does not use it until [`Self::complete`] has been called.
    pub fn make(parent: &Path, number: u64) -> io::Result<Self> {
        let dir = folder(parent, number);
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        Self::open(parent, number)
    }

    /// Preallocates space by appending zeros, so that sled overwrites instead of growing the file. The store must not
    /// be in use.
    ///
    /// An `fdatasync` of a grown file waits for the journal, and so for other processes' metadata changes on that file
    /// system. On a busy machine this took 23 s, where overwriting took 37 ms.
    pub fn preallocate(&self, bytes: u64) -> io::Result<()> {
        self.db.flush().map_err(to_io)?;
        let file = fs::OpenOptions::new().write(true).open(self.dir.join("db"))?;
        let (mut at, zeros) = (file.metadata()?.len(), vec![0; 1 << 20]);
        let end = (at + bytes).next_multiple_of(SEGMENT);
        let begin = at;
        while at < end {
            let piece = zeros.len().min((end - at) as usize);
            if let Err(error) = file.write_all_at(&zeros[..piece], at) {
                file.set_len(begin)?;
                return Err(error);
            }
            at += piece as u64;
            // Sync in pieces, because a commit may have to wait for one whole sync.
            if (at - begin).is_multiple_of(32 << 20) {
                file.sync_data()?;
            }
        }
        file.sync_all()
    }

    pub fn number(&self) -> u64 {
        self.number
    }

    /// Makes all earlier writes durable, also against a power cut.
    pub fn sync(&self) -> io::Result<()> {
        self.db.flush().map_err(to_io)?;
        self.file.sync_data()?;
        metric::fsync();
        Ok(())
    }

    /// Syncs this database and writes its `COMPLETE` marker file, so that the next start opens it as the log.
    pub fn complete(&self) -> io::Result<()> {
        self.sync()?;
        File::create(self.dir.join(COMPLETE))?.sync_all()?;
        sync_dir(&self.dir)
    }

    /// Returns the used and the unused (preallocated) bytes of sled's data file. The used size is rounded up to a whole
    /// sled segment.
    pub fn extent(&self) -> io::Result<(u64, u64)> {
        let used = used(&self.file)?;
        Ok((used, self.file.metadata()?.len().saturating_sub(used)))
    }
}

/// Opens the log, or makes an empty one where there is none.
pub fn open_current(parent: &Path) -> io::Result<SledStore> {
    let fresh = !parent.exists();
    fs::create_dir_all(parent)?;
    if fresh {
        sync_dir(parent.parent().unwrap_or(Path::new("/")))?;
    }
    if parent.join("db").exists() {
        return Err(damaged("it has the layout of a development version: set the node up anew".to_owned()));
    }
    let (numbers, making) = (numbers(parent)?, parent.join(MAKING));
    let complete = numbers.iter().copied().filter(|number| folder(parent, *number).join(COMPLETE).exists()).max();
    if let Some(number) = complete {
        if making.exists() {
            fs::remove_file(&making)?;
        }
        // Take the store's lock first. Its previous holder may still be removing an old store.
        let files = SledStore::open(parent, number)?;
        remove_others(parent, number)?;
        return Ok(files);
    }
    if making.exists() {
        // No store has the number 0, so this removes all.
        remove_others(parent, 0)?;
    } else {
        refuse_unmarked(parent, &numbers)?;
        File::create(&making)?.sync_all()?;
        sync_dir(parent)?;
    }
    let files = SledStore::make(parent, 1)?;
    files.complete()?;
    fs::remove_file(&making)?;
    sync_dir(parent)?;
    Ok(files)
}

/// Returns whether `parent` holds a sled database, even a partly created one.
pub fn exists(parent: &Path) -> bool {
    parent.join(MAKING).exists() || numbers(parent).is_ok_and(|numbers| !numbers.is_empty())
}

/// Checks that the databases `numbers`, which lack a `COMPLETE` marker file, are empty. A database that holds a vote or
/// entries must have lost its marker, and is reported as damaged.
fn refuse_unmarked(parent: &Path, numbers: &[u64]) -> io::Result<()> {
    for number in numbers {
        let files = SledStore::open(parent, *number)?;
        let (found, bytes) = recover(&files.tree)?;
        if found.vote.is_some() || bytes > 0 {
            let dir = folder(parent, *number);
            return Err(damaged(format!("{} holds entries, but its file {COMPLETE} is missing", dir.display())));
        }
    }
    Ok(())
}

/// Durably removes the `COMPLETE` marker file of database `number`, if any, so that the next start does not use it.
pub fn remove_marker(parent: &Path, number: u64) -> io::Result<()> {
    let dir = folder(parent, number);
    match fs::remove_file(dir.join(COMPLETE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync_dir(&dir)),
    }
}

/// Removes all `sled.N` folders except the one with this number.
pub fn remove_others(parent: &Path, number: u64) -> io::Result<()> {
    for other in numbers(parent)? {
        if other != number {
            match fs::remove_dir_all(folder(parent, other)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
    }
    sync_dir(parent)
}

fn folder(parent: &Path, number: u64) -> PathBuf {
    parent.join(format!("sled.{number}"))
}

fn numbers(parent: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for found in fs::read_dir(parent)? {
        let name = found?.file_name();
        numbers.extend(name.to_str().and_then(|name| name.strip_prefix("sled.")?.parse::<u64>().ok()));
    }
    Ok(numbers)
}

fn sync_files(dir: &Path) -> io::Result<()> {
    for found in fs::read_dir(dir)? {
        let found = found?;
        if found.file_type()?.is_file() {
            File::open(found.path())?.sync_all()?;
        }
    }
    Ok(())
}

fn used(file: &File) -> io::Result<u64> {
    let mut end = file.metadata()?.len().next_multiple_of(SEGMENT);
    while end > 0 {
        let mut header = [0; SEGMENT_HEADER];
        let read = file.read_at(&mut header, end - SEGMENT)?;
        if header[..read].iter().any(|byte| *byte != 0) {
            break;
        }
        end -= SEGMENT;
    }
    Ok(end)
}

/// Truncates the preallocated space before sled opens the file. sled would treat it as free segments, and overwrite,
/// truncate and sync them one by one.
fn trim_preallocation(dir: &Path) -> io::Result<()> {
    let file = match fs::OpenOptions::new().read(true).write(true).open(dir.join("db")) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let used = used(&file)?;
    if file.metadata()?.len() > used { file.set_len(used) } else { Ok(()) }
}

/// Removes sled's unfinished snapshots. A crash during an open leaves them, and the next open would report damage
/// although the data is intact.
fn remove_generating(dir: &Path) -> io::Result<()> {
    for found in fs::read_dir(dir)? {
        let path = found?.path();
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        if name.starts_with("snap.") && name.ends_with(".generating") {
            tracing::warn!(file = %path.display(), "removing unfinished snapshot of the log engine");
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// Logs an error if sled has written blob files, which it never syncs. Entries are split into small values to prevent
/// this, so a blob file indicates a bug. The store stays usable while its entries pass their checksums.
fn report_blobs(dir: &Path) -> io::Result<()> {
    match fs::read_dir(dir.join("blobs")) {
        Ok(found) => {
            let blobs = found.count();
            if blobs > 0 {
                tracing::error!(event = "log_blobs", blobs, "the log engine wrote files that it does not sync");
            }
            metrics::gauge!("flotilla_raft_log_blobs").set(blobs as f64);
            Ok(())
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
