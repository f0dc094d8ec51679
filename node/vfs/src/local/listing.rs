//! Lists a folder in batches. Each batch reads and stats only as many entries as requested.

use std::sync::Arc;

use async_trait::async_trait;
use rustix::fs::{Dir as Names, Mode, OFlags};

use crate::{Dir, DirEntry, GuardRef, NameUse, VfsError, VfsResult};

use super::Shared;
use super::fs_kind::FsKind;
use super::internal_dir::is_internal;
use super::resolve::check_path;
use super::root::OpenRoot;
use super::system::{Identity, file_stat, guarded, identity, lstat_cached, stat_of, vfs_error};
use super::temporary_names::is_temporary;

/// An open listing.
pub(super) struct Listing {
    shared: Arc<Shared>,
    /// The directory reader. It is `None` while a job has taken it to read a batch.
    open: Option<DirReader>,
    /// Whether a batch has been read. Later batches are then probably cached.
    begun: bool,
}

impl Listing {
    pub fn new(shared: Arc<Shared>, open: DirReader) -> Self {
        Self { shared, open: Some(open), begun: false }
    }
}

pub(super) struct DirReader {
    names: Names,
    fs_kind: FsKind,
    /// The identity of `.flotilla`, if it is in this folder.
    hidden: Option<Identity>,
}

impl OpenRoot {
    pub(super) fn open_dir(&self, path: &[u8], guard: &GuardRef) -> VfsResult<DirReader> {
        check_path(path)?;
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NONBLOCK;
        let folder = if path.is_empty() {
            guarded(guard, || rustix::fs::openat(&self.folder, c".", flags | OFlags::CLOEXEC, Mode::empty()))?
        } else {
            self.open_in_root(path, flags, guard).map_err(|error| self.mask_missing(path, b"", error, guard))?
        };
        self.refuse_internal_dir(&folder, guard)?;
        self.authorize(&folder, b"", NameUse::Operate, guard)?;
        self.shared.fs_kind.refresh(guard, &folder)?;
        let hidden = match self.hidden_dir {
            Some(internal_dir) if identity(&stat_of(guard, &folder)?) == self.identity => Some(internal_dir),
            _ => None,
        };
        guard_names(folder, guard).map(|names| DirReader { names, fs_kind: self.shared.fs_kind, hidden })
    }
}

fn guard_names(folder: std::os::fd::OwnedFd, guard: &GuardRef) -> VfsResult<Names> {
    guard.check()?;
    Names::new(folder).map_err(vfs_error)
}

impl DirReader {
    fn read(&mut self, max: usize, guard: &GuardRef) -> VfsResult<Vec<DirEntry>> {
        let mut batch = Vec::with_capacity(max.min(1024));
        while batch.len() < max {
            guard.check()?;
            let Some(entry) = self.names.read() else { break };
            let entry = entry.map_err(vfs_error)?;
            if let Some(entry) = self.stat_entry(entry.file_name().to_bytes(), guard)? {
                batch.push(entry);
            }
        }
        Ok(batch)
    }

    /// Stats an entry. Returns `None` if it is hidden, or was removed since its name was read.
    fn stat_entry(&self, name: &[u8], guard: &GuardRef) -> VfsResult<Option<DirEntry>> {
        if matches!(name, b"." | b"..")
            || (self.hidden.is_some() && is_internal(name))
            || is_temporary(self.fs_kind, name)
        {
            return Ok(None);
        }
        let folder = self.names.fd().map_err(vfs_error)?;
        let Some(stat) = lstat_cached(guard, folder, name)? else { return Ok(None) };
        if self.hidden == Some(identity(&stat)) {
            return Ok(None);
        }
        Ok(Some(DirEntry { name: name.to_vec(), stat: file_stat(&stat) }))
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        if let Some(open) = self.open.take() {
            self.shared.io.dispose(open);
        }
    }
}

#[async_trait]
impl Dir for Listing {
    async fn next(&mut self, max: usize, guard: &GuardRef) -> VfsResult<Vec<DirEntry>> {
        let mut open = self.open.take().ok_or(VfsError::Invalid("an earlier read of this folder was given up"))?;
        let guard = guard.clone();
        let read = move || {
            let batch = open.read(max, &guard);
            (open, batch)
        };
        // The first batch may have to read the folder and each inode from disk.
        let (open, batch) = if std::mem::replace(&mut self.begun, true) {
            self.shared.io.run(read).await
        } else {
            self.shared.io.run_blocking(read).await
        };
        self.open = Some(open);
        batch
    }
}
