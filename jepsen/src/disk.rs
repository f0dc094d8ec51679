//! An in-memory disk that simulates power cuts. Synced data survives, and so does a random part of the rest.
//!
//! Syncing a file makes its bytes and size durable, but not its name. A power cut retains any subset of the 4 KiB pages
//! written since.
//!
//! Syncing a folder makes its own changes durable, and the changes that they depend on. This follows btrfs, whereas
//! ext4 and XFS persist all earlier changes. A power cut retains a prefix of the remaining changes.

mod durable;
pub mod mount;
mod protocol;
pub mod share;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use durable::{Change, Inner};
use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rustix::process::{getegid, geteuid};

pub type Ino = u64;
/// The entries of a folder.
pub type Entries = BTreeMap<OsString, Ino>;
pub const ROOT: Ino = 1;
const PAGE: usize = 4096;

/// A file system error. Each variant maps to an errno.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    Missing,
    Exists,
    NotFolder,
    IsFolder,
    NotEmpty,
    Invalid,
    /// No space is left.
    Full,
    /// The disk failed.
    Failed,
    /// Another client of a share has removed the file.
    Stale,
    Busy,
    Denied,
    Forbidden,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    File {
        bytes: Vec<u8>,
        /// The content as of the last sync.
        synced: Vec<u8>,
        /// The pages written since the last sync.
        dirty: BTreeSet<usize>,
    },
    Folder(Entries),
    Link(OsString),
    /// A socket or similar file without content.
    Other,
}

#[derive(Clone, Debug)]
pub struct Node {
    pub body: Body,
    /// Kind and permissions as in `st_mode`.
    pub mode: u32,
    pub owner: (u32, u32),
    pub changed: SystemTime,
    /// Only an explicit change sets this time.
    pub accessed: Option<SystemTime>,
}

/// The metadata of an inode.
#[derive(Clone, Copy, Debug)]
pub struct Stat {
    pub mode: u32,
    pub owner: (u32, u32),
    pub changed: SystemTime,
    pub accessed: SystemTime,
    pub size: u64,
    /// The link count, which is 0 for a file that is only held open.
    pub links: u32,
}

/// The numbers of pages and name changes lost in a power cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DataLoss {
    pub pages: u64,
    pub names: u64,
}

/// An in-memory file system that tracks which data is durable.
#[derive(Default)]
pub struct Disk {
    inner: Mutex<Inner>,
}

type DiskResult<T> = std::result::Result<T, Error>;

impl Disk {
    /// Creates a disk with an empty root folder. This process's user owns it, because the kernel checks the permissions
    /// of a mount.
    pub fn new() -> Disk {
        let disk = Disk::default();
        let root = Node {
            body: Body::Folder(BTreeMap::new()),
            mode: 0o040_700,
            owner: (geteuid().as_raw(), getegid().as_raw()),
            changed: SystemTime::now(),
            accessed: None,
        };
        {
            let mut inner = disk.lock();
            inner.nodes.insert(ROOT, root);
            inner.durable.insert(ROOT, BTreeMap::new());
            inner.last = ROOT;
        }
        disk
    }

    /// Creates a disk with a durable copy of `folder`.
    pub fn of(folder: &Path) -> Result<Disk> {
        let disk = Disk::new();
        disk.copy_in(folder, ROOT)?;
        let mut inner = disk.lock();
        let files: Vec<Ino> = inner.nodes.keys().copied().collect();
        files.into_iter().for_each(|ino| inner.sync_file(ino));
        let all = inner.journal.len();
        inner.commit(all);
        drop(inner);
        Ok(disk)
    }

    fn copy_in(&self, from: &Path, to: Ino) -> Result<()> {
        use std::os::unix::fs::{MetadataExt, PermissionsExt};
        let whole = std::fs::metadata(from)?;
        self.set(to, Some(whole.permissions().mode()), (Some(whole.uid()), Some(whole.gid())), None)
            .map_err(|error| anyhow::anyhow!("{}: {error:?}", from.display()))?;
        for entry in std::fs::read_dir(from).with_context(|| format!("reading {}", from.display()))? {
            let entry = entry?;
            let meta = entry.path().symlink_metadata()?;
            // Sockets are made anew at each start.
            if !meta.is_dir() && !meta.is_file() {
                continue;
            }
            let body = if meta.is_dir() { Body::Folder(BTreeMap::new()) } else { empty_file() };
            let made = self.make(to, &entry.file_name(), body, meta.mode(), (meta.uid(), meta.gid()));
            let ino = made.map_err(|error| anyhow::anyhow!("{}: {error:?}", entry.path().display()))?;
            if meta.is_dir() {
                self.copy_in(&entry.path(), ino)?;
            } else {
                let bytes = std::fs::read(entry.path())?;
                let written = self.write(ino, 0, &bytes);
                written.map_err(|error| anyhow::anyhow!("{}: {error:?}", entry.path().display()))?;
            }
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    pub fn get(&self, ino: Ino) -> DiskResult<Node> {
        let inner = self.lock();
        let node = inner.node(ino)?;
        // No caller needs a file's bytes, so do not copy them.
        let body = match &node.body {
            Body::File { .. } => empty_file(),
            other => other.clone(),
        };
        Ok(Node { body, ..*node })
    }

    pub fn stat(&self, ino: Ino) -> DiskResult<Stat> {
        let inner = self.lock();
        let Node { body, mode, owner, changed, accessed } = inner.node(ino)?;
        let size = if let Body::File { bytes, .. } = body { bytes.len() as u64 } else { 0 };
        let links = inner.links.get(&ino).copied().unwrap_or(0);
        Ok(Stat { mode: *mode, owner: *owner, changed: *changed, accessed: accessed.unwrap_or(*changed), size, links })
    }

    pub fn lookup(&self, folder: Ino, name: &OsStr) -> DiskResult<Ino> {
        self.lock().folder(folder)?.get(name).copied().ok_or(Error::Missing)
    }

    pub fn make(&self, folder: Ino, name: &OsStr, body: Body, mode: u32, owner: (u32, u32)) -> DiskResult<Ino> {
        let mut inner = self.lock();
        if inner.folder(folder)?.contains_key(name) {
            return Err(Error::Exists);
        }
        if inner.full {
            return Err(Error::Full);
        }
        inner.last += 1;
        let ino = inner.last;
        if matches!(body, Body::Folder(_)) {
            inner.durable.insert(ino, BTreeMap::new());
        }
        inner.nodes.insert(ino, Node { body, mode, owner, changed: SystemTime::now(), accessed: None });
        inner.change(Change::Put { folder, name: name.to_owned(), ino })?;
        Ok(ino)
    }

    pub fn link(&self, ino: Ino, folder: Ino, name: &OsStr) -> DiskResult<()> {
        let mut inner = self.lock();
        if inner.folder(folder)?.contains_key(name) {
            return Err(Error::Exists);
        }
        inner.change(Change::Put { folder, name: name.to_owned(), ino })
    }

    pub fn remove(&self, folder: Ino, name: &OsStr, is_folder: bool) -> DiskResult<()> {
        let mut inner = self.lock();
        let ino = inner.folder(folder)?.get(name).copied().ok_or(Error::Missing)?;
        match &inner.node(ino)?.body {
            Body::Folder(entries) if is_folder && !entries.is_empty() => return Err(Error::NotEmpty),
            Body::Folder(_) if !is_folder => return Err(Error::IsFolder),
            Body::Folder(_) => {}
            _ if is_folder => return Err(Error::NotFolder),
            _ => {}
        }
        inner.change(Change::Take { folder, name: name.to_owned() })
    }

    /// Renames an entry. With `keep`, the target must not exist. With `swap`, it must exist and the two are exchanged.
    pub fn rename(&self, from: (Ino, &OsStr), to: (Ino, &OsStr), keep: bool, swap: bool) -> DiskResult<()> {
        let mut inner = self.lock();
        inner.folder(from.0)?.get(from.1).ok_or(Error::Missing)?;
        let there = inner.folder(to.0)?.get(to.1).copied();
        match there {
            Some(_) if keep => return Err(Error::Exists),
            // Two names of one file: both stay.
            Some(ino) if !swap && inner.folder(from.0)?.get(from.1) == Some(&ino) => return Ok(()),
            None if swap => return Err(Error::Missing),
            Some(ino) if !swap => {
                if let Body::Folder(entries) = &inner.node(ino)?.body
                    && !entries.is_empty()
                {
                    return Err(Error::NotEmpty);
                }
            }
            _ => {}
        }
        inner.change(Change::Move { from: (from.0, from.1.to_owned()), to: (to.0, to.1.to_owned()), swap })
    }

    pub fn set(
        &self,
        ino: Ino,
        mode: Option<u32>,
        owner: (Option<u32>, Option<u32>),
        size: Option<u64>,
    ) -> DiskResult<()> {
        let mut inner = self.lock();
        let node = inner.node_mut(ino)?;
        if let Some(mode) = mode {
            node.mode = (node.mode & 0o170_000) | (mode & 0o7_777);
        }
        node.owner = (owner.0.unwrap_or(node.owner.0), owner.1.unwrap_or(node.owner.1));
        node.changed = SystemTime::now();
        if let Some(size) = size {
            let Body::File { bytes, dirty, .. } = &mut node.body else { return Err(Error::Invalid) };
            let (before, size) = (bytes.len(), size as usize);
            bytes.resize(size, 0);
            dirty.extend(before.min(size) / PAGE..=before.max(size) / PAGE);
        }
        Ok(())
    }

    pub fn set_times(&self, ino: Ino, accessed: Option<SystemTime>, changed: Option<SystemTime>) -> DiskResult<()> {
        let mut inner = self.lock();
        let node = inner.node_mut(ino)?;
        node.accessed = accessed.or(node.accessed);
        node.changed = changed.unwrap_or(node.changed);
        Ok(())
    }

    pub fn read(&self, ino: Ino, offset: u64, size: usize) -> DiskResult<Vec<u8>> {
        let inner = self.lock();
        let Body::File { bytes, .. } = &inner.node(ino)?.body else { return Err(Error::Invalid) };
        let from = (offset as usize).min(bytes.len());
        Ok(bytes[from..(from + size).min(bytes.len())].to_vec())
    }

    pub fn write(&self, ino: Ino, offset: u64, data: &[u8]) -> DiskResult<()> {
        self.be_slow();
        let mut inner = self.lock();
        let full = inner.full;
        let node = inner.node_mut(ino)?;
        node.changed = SystemTime::now();
        let Body::File { bytes, dirty, .. } = &mut node.body else { return Err(Error::Invalid) };
        let (from, to) = (offset as usize, offset as usize + data.len());
        if full && bytes.len() < to {
            return Err(Error::Full);
        }
        if bytes.len() < to {
            bytes.resize(to, 0);
        }
        bytes[from..to].copy_from_slice(data);
        if !data.is_empty() {
            dirty.extend(from / PAGE..=(to - 1) / PAGE);
        }
        Ok(())
    }

    /// Syncs a file. As in Linux, a failed sync marks the pages clean, so the next sync succeeds without writing them.
    pub fn sync(&self, ino: Ino) -> DiskResult<()> {
        self.be_slow();
        let mut inner = self.lock();
        inner.syncs += 1;

        let has_length = |length| {
            inner.node(ino).is_ok_and(|node| matches!(&node.body, Body::File { bytes, .. } if bytes.len() == length))
        };
        if inner.failing > 0 && inner.failing_length.is_none_or(has_length) {
            inner.failing -= 1;
            if let Body::File { dirty, .. } = &mut inner.node_mut(ino)?.body {
                dirty.clear();
            }
            return Err(Error::Failed);
        }
        inner.sync_file(ino);
        Ok(())
    }

    pub fn sync_folder(&self, ino: Ino) -> DiskResult<()> {
        self.be_slow();
        let mut inner = self.lock();
        inner.syncs += 1;
        inner.commit_folder(ino);
        Ok(())
    }

    /// Counts a kernel reference to the inode.
    pub fn looked_up(&self, ino: Ino) {
        *self.lock().held.entry(ino).or_default() += 1;
    }

    /// Drops `times` kernel references, and frees the inode once it has no references or names.
    pub fn forget(&self, ino: Ino, times: u64) {
        let mut inner = self.lock();
        let held = inner.held.get(&ino).copied().unwrap_or(0).saturating_sub(times);
        if held > 0 {
            inner.held.insert(ino, held);
            return;
        }
        inner.held.remove(&ino);
        let named = |entries: &Entries| entries.values().any(|one| *one == ino);
        let lives = inner.links.get(&ino).is_some_and(|links| *links > 0);
        if ino != ROOT
            && !lives
            && !inner.durable.values().any(named)
            && !inner.journal.iter().any(|one| one.names(ino))
        {
            inner.nodes.remove(&ino);
            inner.links.remove(&ino);
        }
    }

    fn be_slow(&self) {
        let slow = self.lock().slow;
        if !slow.is_zero() {
            std::thread::sleep(slow);
        }
    }

    /// Makes the next `times` file syncs fail. Returns the number of failures that were still pending.
    pub fn fail_syncs(&self, times: u32) -> u32 {
        let mut inner = self.lock();
        inner.failing_length = None;
        std::mem::replace(&mut inner.failing, times)
    }

    /// Makes the next sync of a file of this length fail. After a fault a node writes trial files, and one of those
    /// could otherwise take the failure that is meant for an upload.
    pub fn fail_sync_of(&self, length: usize) {
        let mut inner = self.lock();
        inner.failing_length = Some(length);
        inner.failing = 1;
    }

    /// Adds a delay to every write and sync.
    pub fn slow_down(&self, by: Duration) {
        self.lock().slow = by;
    }

    /// Sets whether creating and extending files fails for lack of space.
    pub fn be_full(&self, full: bool) {
        self.lock().full = full;
    }

    pub fn is_full(&self) -> bool {
        self.lock().full
    }

    pub fn syncs(&self) -> u64 {
        self.lock().syncs
    }

    /// Simulates a power cut and restart. No file may be open.
    pub fn cut_power(&self, random: &mut StdRng) -> DataLoss {
        self.lock().cut(random)
    }
}

pub fn empty_file() -> Body {
    Body::File { bytes: Vec::new(), synced: Vec::new(), dirty: BTreeSet::new() }
}

#[cfg(test)]
mod tests;
