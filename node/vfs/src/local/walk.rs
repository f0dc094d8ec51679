//! Walks a tree with bounded memory and descriptors, however deep and wide, and counts each inode once.

use std::collections::HashMap;
use std::os::fd::OwnedFd;

use rustix::fs::{Dir, Mode, OFlags, Statx};
use rustix::io::Errno;

use crate::{CountedSize, FileKind, GuardRef, InodeName, Usage, VfsError, VfsResult};

use super::fs_kind::FsKind;
use super::internal_dir::folder_flags;
use super::system::{Identity, guarded, identity, inode_name, kind, stat_of, vfs_error};
use super::temporary_names::is_new_upload;

/// The maximum number of nested folders that the walk holds open. Folders further up are closed, and reopened through
/// `..` when the walk returns to them.
const OPEN_LEVELS: usize = 64;

/// Sums the number and sizes of files. To count each only once, it remembers all inodes with several hard links, and up
/// to `remembered` others.
#[derive(Default)]
pub(super) struct Counter {
    pub usage: Usage,
    /// The subtotal of the files seen after `count_apart(true)`, which a scan calls for the staging folders. A file
    /// seen twice counts twice in this subtotal.
    pub apart: Usage,
    is_apart: bool,
    /// The counted size of each inode that may be seen again.
    linked: HashMap<InodeName, u64>,
    remembered: usize,
    counted: CountedSize,
}

impl Counter {
    /// Creates a counter. To avoid counting a file twice, the counter remembers the first `remembered` inodes, and
    /// every inode with several hard links.
    pub fn new(counted: CountedSize, remembered: usize) -> Self {
        Counter { remembered, counted, ..Counter::default() }
    }

    pub fn count_apart(&mut self, apart: bool) {
        self.is_apart = apart;
    }

    fn add(&mut self, stat: &Statx) {
        let size = match kind(stat) {
            FileKind::File => self.counted.0(stat.stx_size),
            FileKind::Symlink => 0,
            FileKind::Directory | FileKind::Other => return,
        };
        if self.is_apart {
            self.apart.files += 1;
            self.apart.bytes = self.apart.bytes.saturating_add(size);
        }
        if stat.stx_nlink > 1 || self.linked.len() < self.remembered {
            return self.add_linked(inode_name(stat), size);
        }
        if self.remembered > 0 && self.linked.contains_key(&inode_name(stat)) {
            return self.add_linked(inode_name(stat), size);
        }
        self.usage.files += 1;
        self.usage.bytes = self.usage.bytes.saturating_add(size);
    }

    fn add_linked(&mut self, inode: InodeName, size: u64) {
        let files = &mut self.usage.files;
        let counted = self.linked.entry(inode).or_insert_with(|| {
            *files += 1;
            0
        });
        if size > *counted {
            self.usage.bytes = self.usage.bytes.saturating_add(size - *counted);
            *counted = size;
        }
    }
}

struct Level {
    identity: Identity,
    /// The folder's open directory stream. It is closed (`None`) once the walk is [`OPEN_LEVELS`] deeper, until the
    /// walk returns here.
    names: Option<Dir>,
    /// The directory offset at which to resume after reopening.
    position: i64,
}

/// Counts the files under `root`, skipping the folders in `hidden`.
pub(super) fn walk(
    fs_kind: FsKind,
    root: OwnedFd,
    hidden: &[Identity],
    counter: &mut Counter,
    guard: &GuardRef,
) -> VfsResult<()> {
    let mut levels = vec![level(fs_kind, root, guard)?];
    while let Some(top) = levels.last_mut() {
        match next_folder(fs_kind, top, hidden, counter, guard)? {
            Some(folder) => {
                levels.push(level(fs_kind, folder, guard)?);
                if let Some(far) = levels.len().checked_sub(OPEN_LEVELS + 1) {
                    levels[far].names = None;
                }
            }
            None => {
                let done = levels.pop().expect("the loop saw a last level");
                if let Some(above) = levels.last_mut() {
                    reopen(above, &done, guard)?;
                }
            }
        }
    }
    Ok(())
}

fn level(fs_kind: FsKind, folder: OwnedFd, guard: &GuardRef) -> VfsResult<Level> {
    fs_kind.refresh(guard, &folder)?;
    let identity = identity(&stat_of(guard, &folder)?);
    Ok(Level { identity, names: Some(Dir::new(folder).map_err(vfs_error)?), position: 0 })
}

fn open_names(level: &mut Level) -> &mut Dir {
    level.names.as_mut().expect("the lowest level is open")
}

/// Counts entries up to the next subfolder, and opens it. Returns `None` at the end of the folder.
fn next_folder(
    fs_kind: FsKind,
    level: &mut Level,
    hidden: &[Identity],
    counter: &mut Counter,
    guard: &GuardRef,
) -> VfsResult<Option<OwnedFd>> {
    loop {
        guard.check()?;
        let Some(entry) = open_names(level).read() else { return Ok(None) };
        let entry = match entry {
            Ok(entry) => entry,
            // The folder was removed, so it was empty.
            Err(Errno::NOENT) => return Ok(None),
            Err(errno) => return Err(vfs_error(errno)),
        };
        let name = entry.file_name().to_bytes();
        if matches!(name, b"." | b"..") || is_new_upload(name) {
            continue;
        }
        level.position = entry.offset();
        let folder = open_names(level).fd().map_err(vfs_error)?;
        let Some(stat) = fs_kind.lstat(guard, folder, name)? else { continue };
        if kind(&stat) != FileKind::Directory {
            counter.add(&stat);
        } else if !hidden.contains(&identity(&stat))
            && let Some(below) = enter_below(fs_kind, folder, name, guard)?
        {
            return Ok(Some(below));
        }
    }
}

/// Opens a subfolder. Returns `None` if it is no longer a folder, or is another mount and thus outside this storage.
fn enter_below(
    fs_kind: FsKind,
    folder: std::os::fd::BorrowedFd<'_>,
    name: &[u8],
    guard: &GuardRef,
) -> VfsResult<Option<OwnedFd>> {
    match fs_kind.open(guard, folder, name, folder_flags(), Mode::empty())? {
        Ok(below) => Ok(Some(below)),
        Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
        Err(Errno::XDEV) => {
            tracing::warn!(name = %String::from_utf8_lossy(name), "another mount inside a root is not scanned");
            Ok(None)
        }
        Err(errno) => Err(vfs_error(errno)),
    }
}

fn reopen(above: &mut Level, done: &Level, guard: &GuardRef) -> VfsResult<()> {
    if above.names.is_some() {
        return Ok(());
    }
    let below = done.names.as_ref().expect("the lowest level is open").fd().map_err(vfs_error)?;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let folder = guarded(guard, || rustix::fs::openat(below, c"..", flags, Mode::empty()))?;
    if identity(&stat_of(guard, &folder)?) != above.identity {
        return Err(VfsError::Io(std::io::Error::other("a folder was moved while it was scanned")));
    }
    let mut names = Dir::new(folder).map_err(vfs_error)?;
    names.seek(above.position).map_err(vfs_error)?;
    above.names = Some(names);
    Ok(())
}
