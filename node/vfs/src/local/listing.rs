//! Lists a folder in batches. Each batch stats only as many entries as requested.

mod batch;

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::join_all;
use rustix::fs::{Mode, OFlags, RawDir, Statx};
use rustix::io::Errno;

use crate::{Dir, DirEntry, GuardRef, NameUse, VfsError, VfsResult};

use super::Shared;
use super::descriptor::Descriptor;
use super::fs_kind::{FsKind, fstat_fresh};
use super::internal_dir::is_internal;
use super::resolve::check_path;
use super::root::OpenRoot;
use super::system::{Identity, file_stat, guarded, identity, stat_of, vfs_error};
use super::temporary_names::is_temporary;
use batch::Batch;

/// The buffer for one `getdents`.
const NAME_BUFFER_BYTES: usize = 8 << 10;
/// The number of lookups that one listing runs at once on a share, where each may cost a round trip.
const THREADS_ON_SHARE: usize = 8;

const GIVEN_UP: VfsError = VfsError::Invalid("an earlier read of this folder was given up");

/// An open listing.
pub(super) struct Listing {
    shared: Arc<Shared>,
    /// The directory reader. It is `None` while a job has taken it to read names.
    open: Option<DirReader>,
    /// Whether a batch has been read. Later batches are then probably cached.
    begun: bool,
}

pub(super) struct DirReader {
    folder: Arc<Descriptor>,
    fs_kind: FsKind,
    /// The identity of `.flotilla`, if it is in this folder.
    hidden: Option<Identity>,
    /// The names that were read, but not looked up yet.
    names: Vec<Vec<u8>>,
    is_at_end: bool,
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
        let folder = Descriptor::new(folder, &self.shared.io);
        Ok(DirReader { folder, fs_kind: self.shared.fs_kind, hidden, names: Vec::new(), is_at_end: false })
    }
}

impl DirReader {
    /// Reads until `wanted` names wait for their lookup, or the folder ends.
    fn read_names(&mut self, wanted: usize, guard: &GuardRef) -> VfsResult<()> {
        let mut buffer = Vec::with_capacity(NAME_BUFFER_BYTES);
        let mut entries = RawDir::new(&**self.folder, buffer.spare_capacity_mut());

        // The buffer must be used up, because the descriptor's position lies behind it.
        while !self.is_at_end && (self.names.len() < wanted || !entries.is_buffer_empty()) {
            if entries.is_buffer_empty() {
                guard.check()?;
            }

            match entries.next() {
                // A folder that was removed is empty.
                None | Some(Err(Errno::NOENT)) => self.is_at_end = true,
                Some(Err(Errno::INTR)) => {}
                Some(Err(errno)) => return Err(vfs_error(errno)),
                Some(Ok(entry)) if self.hides(entry.file_name().to_bytes()) => {}
                Some(Ok(entry)) => self.names.push(entry.file_name().to_bytes().to_vec()),
            }
        }
        Ok(())
    }

    /// Joins the first waiting names with what was `found`. Leaves out entries that are hidden, or were removed.
    fn take_entries(&mut self, found: Vec<Option<Statx>>) -> Vec<DirEntry> {
        let mut entries = Vec::with_capacity(found.len());
        for (name, stat) in self.names.drain(..found.len()).zip(found) {
            if let Some(stat) = stat
                && self.hidden != Some(identity(&stat))
            {
                entries.push(DirEntry { name, stat: file_stat(&stat) });
            }
        }
        entries
    }

    fn hides(&self, name: &[u8]) -> bool {
        matches!(name, b"." | b"..") || (self.hidden.is_some() && is_internal(name)) || is_temporary(self.fs_kind, name)
    }
}

impl Listing {
    pub fn new(shared: Arc<Shared>, open: DirReader) -> Self {
        Self { shared, open: Some(open), begun: false }
    }

    /// The first batch may have to read the folder and each inode from disk.
    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        if self.begun { self.shared.io.run(work).await } else { self.shared.io.run_blocking(work).await }
    }

    /// Returns the next `max` names. They keep waiting until their lookups have succeeded.
    async fn waiting_names(&mut self, max: usize, guard: &GuardRef) -> VfsResult<Vec<Vec<u8>>> {
        let mut open = self.open.take().ok_or(GIVEN_UP)?;
        let mut read = Ok(());
        if open.names.len() < max && !open.is_at_end {
            let guard = guard.clone();
            (read, open) = self.run(move || (open.read_names(max, &guard), open)).await;
        }

        let names = open.names.iter().take(max).cloned().collect();
        self.open = Some(open);
        read.map(|()| names)
    }

    /// Returns what has the first of these names. A slow storage may leave the others out.
    async fn look_up(&self, names: Vec<Vec<u8>>, guard: &GuardRef) -> VfsResult<Vec<Option<Statx>>> {
        let folder = Arc::clone(&self.open.as_ref().ok_or(GIVEN_UP)?.folder);
        let is_on_share = self.shared.fs_kind.is_remote();
        let threads = if is_on_share { names.len().min(THREADS_ON_SHARE) } else { 1 };
        let batch = Batch::new(&folder, names, guard);

        let helpers = (1..threads).map(|_| self.shared.io.run_unless_busy(batch.worker()));
        futures::join!(self.run(batch.worker()), join_all(helpers));
        let found = batch.take_results()?;

        // A share that has lost the folder reports each name as missing. The listing must not look complete then.
        if is_on_share && found.iter().any(Option::is_none) {
            let guard = guard.clone();
            self.run(move || fstat_fresh(&guard, &**folder)).await?;
        }
        Ok(found)
    }
}

#[async_trait]
impl Dir for Listing {
    async fn next(&mut self, max: usize, guard: &GuardRef) -> VfsResult<Vec<DirEntry>> {
        guard.check()?;
        let mut entries = Vec::new();

        // All names of a batch may have gone, and an empty result would end the listing.
        while entries.is_empty() {
            let names = self.waiting_names(max, guard).await?;
            if names.is_empty() {
                break;
            }

            let found = self.look_up(names, guard).await?;
            entries = self.open.as_mut().ok_or(GIVEN_UP)?.take_entries(found);
        }

        self.begun = true;
        Ok(entries)
    }
}
