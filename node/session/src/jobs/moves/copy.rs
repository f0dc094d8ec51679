//! Copies one file to the new home within the move's bandwidth limit, and verifies the copy.

use std::sync::Arc;
use std::time::Duration;

use flotilla_vfs::{
    Durability, File, FileKind, FileStat, InodeName, OpenHow, SetStat, StagedUpload, VfsError, VfsResult,
};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::attempt::MoveAttempt;
use super::home::Home;
use super::journal::{Entry, Journal};
use super::no_clobber::NoClobberGuard;
use crate::files::path::VPath;

pub(super) const CHUNK: usize = 256 << 10;
const READ: OpenHow = OpenHow { read: true, write: false, append: false, exclusive: false, mode: 0 };

pub(super) struct Copier<'a> {
    pub attempt: &'a MoveAttempt,
    pub old: &'a Home,
    pub new: &'a Home,
    /// The limit for all files together in KiB/s, or 0 for none.
    bandwidth: u64,
    /// The time until which copying must pause, so that the bytes copied so far stay within the bandwidth limit.
    throttled_until: Mutex<Instant>,
}

/// Returns the mode and times to set on a copy. A store that does not support them ignores them.
pub(super) fn attributes_of(original: &FileStat) -> SetStat {
    SetStat {
        mode: Some(original.mode & 0o777),
        times: Some((original.atime.0, original.mtime.0)),
        ..SetStat::default()
    }
}

impl<'a> Copier<'a> {
    pub fn new(attempt: &'a MoveAttempt, old: &'a Home, new: &'a Home, bandwidth: u64) -> Self {
        Copier { attempt, old, new, bandwidth, throttled_until: Mutex::new(Instant::now()) }
    }

    /// Copies the file at `path` from the old home to the new home, where that path must not exist. Returns the copy's
    /// stat. Calls `counted` with the length of each copied chunk.
    pub async fn copy(
        &self,
        path: &VPath,
        original: &FileStat,
        journal: &Journal,
        counted: impl Fn(u64) + Sync,
    ) -> VfsResult<FileStat> {
        let Copier { old, new, .. } = self;
        match original.kind {
            FileKind::File => {}
            FileKind::Symlink => {
                let target = old.root.read_link(path.as_bytes(), &old.guard).await?;
                new.root.symlink(path.as_bytes(), &target, Durability::Close, &new.guard).await?;
                return self.record(path, None, journal).await;
            }
            FileKind::Directory | FileKind::Other => return Err(VfsError::SpecialFile),
        }
        let (file, mut sent) = (old.root.open(path.as_bytes(), READ, &old.guard).await?, Sha256::new());
        // The user is still active, so a symlink may have redirected the path for a moment.
        if file.inode() != original.inode {
            return Err(VfsError::NotFound);
        }
        let (file, digest, counted) = (&*file, &mut sent, &counted);
        let fill = |staged: Arc<dyn StagedUpload>| async move {
            // Set the attributes twice. A store needs them before the first part, and a file system changes the mtime
            // at each write.
            staged.set_stat(attributes_of(original), &new.guard).await?;
            for offset in (0..original.size).step_by(CHUNK) {
                let chunk = self.chunk(file, offset, original.size).await?;
                let length = chunk.len() as u64;
                self.throttle(length).await?;
                digest.update(&chunk);
                staged.write(offset, chunk, &new.guard).await?;
                counted(length);
            }
            staged.set_stat(attributes_of(original), &new.guard).await
        };
        let made = new.store(path, &NoClobberGuard::guard(&new.guard, None), fill).await?;
        let copy = self.record(path, Some(made), journal).await?;
        self.read_back(path, original.size, sent).await.map(|()| copy)
    }

    /// Records in `journal` that the move created the file at `path` in the new home, and returns that file's stat.
    /// Works even if the move was just paused. If `made` is set, fails unless the file has that inode.
    async fn record(&self, path: &VPath, made: Option<InodeName>, journal: &Journal) -> VfsResult<FileStat> {
        let copy = Some(self.new.root.stat(path.as_bytes(), false, &self.attempt.lease_guard()).await?);
        let copy = copy.filter(|copy| made.is_none_or(|made| made == copy.inode)).ok_or(VfsError::Exists)?;
        journal.add(Entry::removable(path, &copy)).map(|()| copy)
    }

    /// Reads the copy back and compares its digest. No store is trusted, because the original will be removed.
    async fn read_back(&self, path: &VPath, size: u64, sent: Sha256) -> VfsResult<()> {
        let (file, mut stored) = (self.new.root.open(path.as_bytes(), READ, &self.new.guard).await?, Sha256::new());
        for offset in (0..size).step_by(CHUNK) {
            stored.update(self.chunk(&*file, offset, size).await?);
        }
        let is_alike = stored.finalize() == sent.finalize() && file.stat(&self.new.guard).await?.size == size;
        if is_alike { Ok(()) } else { Err(std::io::Error::other("its copy does not read back alike").into()) }
    }

    async fn chunk(&self, file: &dyn File, offset: u64, size: u64) -> VfsResult<bytes::Bytes> {
        let length = (size - offset).min(CHUNK as u64) as usize;
        let chunk = Some(file.read(offset, length, &self.attempt.guard).await?).filter(|chunk| chunk.len() == length);
        chunk.ok_or_else(|| std::io::Error::other("it is shorter than its storage says").into())
    }

    async fn throttle(&self, bytes: u64) -> VfsResult<()> {
        if self.bandwidth == 0 {
            return Ok(());
        }
        let paid_at = {
            let mut paid_at = self.throttled_until.lock();
            let cost = Duration::from_secs_f64(bytes as f64 / 1024.0 / self.bandwidth as f64);
            *paid_at = Instant::now().max(*paid_at) + cost;
            *paid_at
        };
        Ok(self.attempt.sleep_until(paid_at).await?)
    }
}

/// Returns whether both homes have a file with the same bytes at this path, or the same symlink.
pub(super) async fn have_same_content(one: &Home, other: &Home, path: &VPath) -> VfsResult<bool> {
    let (name, guard) = (path.as_bytes(), &one.guard);
    let Some((own, theirs)) = one.stat(path).await?.zip(other.stat(path).await?) else { return Ok(false) };
    match (own.kind, theirs.kind) {
        (FileKind::Symlink, FileKind::Symlink) => {
            Ok(one.root.read_link(name, guard).await? == other.root.read_link(name, guard).await?)
        }
        (FileKind::File, FileKind::File) if own.size == theirs.size => {
            let (first, second) = (one.root.open(name, READ, guard).await?, other.root.open(name, READ, guard).await?);
            for offset in (0..own.size).step_by(CHUNK) {
                if first.read(offset, CHUNK, guard).await? != second.read(offset, CHUNK, guard).await? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        _ => Ok(false),
    }
}
