//! Removes exactly the file that was seen, although another session may upload a new one to its name.
//!
//! On a file system the file is first renamed aside within its folder. A store removes it on condition instead.

use std::sync::Arc;

use flotilla_vfs::{FileStat, Guard, GuardRef, InodeName, Stopped, VfsError, VfsResult, Writers, side_name};

use super::{Change, Mount, RenameGuard};
use crate::files::FileError;
use crate::files::path::VPath;

/// One version of a file. End the claim with [`Self::remove`] or [`Self::put_back`]. Both work after a cut.
pub(crate) struct Claim<'a> {
    mount: &'a Mount,
    change: &'a Change<'a>,
    seen: &'a FileStat,
    original: &'a VPath,
    /// The file's current path.
    pub path: VPath,
}

impl<'a> Claim<'a> {
    /// Claims the file `seen` at `original`. Fails with `NotFound` if it is gone, and with `BeingWritten` if it has
    /// changed or a session has it open for writing. The caller checks the permissions.
    pub async fn take(
        mount: &'a Mount,
        change: &'a Change<'a>,
        original: &'a VPath,
        seen: &'a FileStat,
    ) -> Result<Self, FileError> {
        Self::take_marked(mount, change, original, seen, flotilla_cluster::new_request_id().0 as u64).await
    }

    /// Like [`Self::take`], with the number that the side name gets.
    pub async fn take_marked(
        mount: &'a Mount,
        change: &'a Change<'a>,
        original: &'a VPath,
        seen: &'a FileStat,
        mark: u64,
    ) -> Result<Self, FileError> {
        if mount.root.has_objects() {
            return Ok(Claim { mount, change, seen, original, path: original.clone() });
        }
        mount.session.check()?;
        let claim = Claim { mount, change, seen, original, path: side_path(original, mark) };
        let taken = match claim.set_aside().await {
            Ok(()) => claim.check_unwritten(Writers::Sessions).await,
            Err(error) => Err(mount.failure(error)),
        };
        if let Err(failure) = taken {
            claim.put_back().await;
            return Err(failure);
        }
        Ok(claim)
    }

    /// Continues a claim whose file is still under its side name.
    pub fn resume(
        mount: &'a Mount,
        change: &'a Change<'a>,
        original: &'a VPath,
        seen: &'a FileStat,
        mark: u64,
    ) -> Self {
        Claim { mount, change, seen, original, path: side_path(original, mark) }
    }

    /// Claims a file that is aside already, or whose name no client can use, so that it need not be renamed.
    pub fn in_place(mount: &'a Mount, change: &'a Change<'a>, path: &'a VPath, seen: &'a FileStat) -> Self {
        Claim { mount, change, seen, original: path, path: path.clone() }
    }

    /// Gives the file a free name in its mount, and so ends the claim. The storage must be a file system.
    pub async fn rename_to(&self, to: &VPath, guard: GuardRef) -> Result<(), FileError> {
        self.rename(&self.path, to, guard).await.map_err(|error| self.mount.failure(error))
    }

    /// Fails if the file has changed or has a writer. A session that comes later finds that the file has lost its name.
    pub async fn check_unwritten(&self, writers: Writers) -> Result<(), FileError> {
        let has_writer = self.mount.root.has_writer(self.path.as_bytes(), writers, &self.guard()).await;
        if has_writer.map_err(|error| self.mount.failure(error))? {
            return Err(VfsError::BeingWritten.into());
        }
        self.check_unchanged().await
    }

    /// Fails unless the file is as it was seen. Another program that had it open before can still write to it.
    async fn check_unchanged(&self) -> Result<(), FileError> {
        let found = self.mount.root.stat(self.path.as_bytes(), false, &self.guard()).await;
        let found = found.map_err(|error| self.mount.failure(error))?;
        if found.inode != self.seen.inode {
            return Err(FileError::NotFound);
        }
        let version = |file: &FileStat| (file.size, file.mtime);
        if version(&found) == version(self.seen) { Ok(()) } else { Err(VfsError::BeingWritten.into()) }
    }

    /// Removes the file and frees its quota. Returns `false` if it was removed or replaced meanwhile.
    pub async fn remove(self) -> Result<bool, FileError> {
        let Err(failure) = self.try_remove().await else { return Ok(true) };
        self.put_back().await;
        if matches!(failure, FileError::NotFound) { Ok(false) } else { Err(failure) }
    }

    async fn try_remove(&self) -> Result<(), FileError> {
        let Claim { mount, change, .. } = *self;
        if !mount.root.has_objects() {
            self.check_unchanged().await?;
        }
        let (measuring, durability) = (change.account.begin_capture(), mount.config().durability);
        let removed =
            change.root().remove(self.path.as_bytes(), mount.session.epoch(), durability, &self.guard()).await;
        mount.credit_taken(Arc::clone(&change.account), measuring, removed.map(Some)).await
    }

    /// Gives the file its name again. If a new file has taken that name, the old one stays under its side name.
    pub async fn put_back(self) {
        if self.path == *self.original {
            return;
        }
        match self.rename(&self.path, self.original, self.mount.session.lease_guard()).await {
            Ok(()) | Err(VfsError::NotFound) => {}
            Err(error) => {
                let file_path = self.mount.file_path(&self.path);
                tracing::warn!(sender = "folder", file_path, %error, "file stays under its side name");
            }
        }
    }

    async fn set_aside(&self) -> VfsResult<()> {
        let guard = RenameGuard::guard(self.mount, self.change, self.guard());
        let durability = self.mount.config().durability;
        self.change.root().rename_to_unused(self.original.as_bytes(), self.path.as_bytes(), durability, &guard).await
    }

    async fn rename(&self, from: &VPath, to: &VPath, guard: GuardRef) -> VfsResult<()> {
        let guard = RenameGuard::guard(self.mount, self.change, guard);
        let epoch = self.mount.session.epoch();
        self.change.root().rename(from.as_bytes(), to.as_bytes(), epoch, self.mount.config().durability, &guard).await
    }

    fn guard(&self) -> GuardRef {
        Arc::new(SameFileGuard { lease: self.mount.session.lease_guard(), seen: self.seen.clone() })
    }
}

/// Returns `.aside-MARK-NAME` in the same folder.
pub(crate) fn side_path(path: &VPath, mark: u64) -> VPath {
    path.parent().join(&side_name(path.name(), mark))
}

/// A guard that lets only the file `seen` be renamed or removed.
struct SameFileGuard {
    lease: GuardRef,
    seen: FileStat,
}

impl Guard for SameFileGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.lease.check()
    }

    fn may_move(&self, file: InodeName) -> VfsResult<()> {
        if file == self.seen.inode { Ok(()) } else { Err(VfsError::NotFound) }
    }

    fn may_remove(&self, found: &FileStat) -> VfsResult<()> {
        if found.ctime == self.seen.ctime { self.may_move(found.inode) } else { Err(VfsError::NotFound) }
    }
}
