//! Removes a file or symlink by moving it into a hidden staging folder. It is measured there, so the freed quota is
//! that of exactly the removed file. A full storage may have no room for that, and the file is then unlinked directly.

use std::sync::Arc;

use crate::{CapturedFile, Durability, FileKind, GuardRef, VfsError, VfsResult};

use super::capture::LocalCapture;
use super::exchange::keep_aside;
use super::resolve::{Access, ResolvedPath};
use super::root::OpenRoot;
use super::staging::StagingFolder;
use super::system::{kind, lease_only};

impl OpenRoot {
    pub(super) fn remove(
        &self,
        path: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Box<dyn CapturedFile>> {
        let resolved = self.resolve(path, Access::Sync, guard)?;
        if kind(&resolved.stat(guard)?) == FileKind::Directory {
            return Err(VfsError::IsDirectory);
        }

        let (staging, name) = match self.move_to_staging(&resolved, epoch, guard) {
            Err(VfsError::NoSpace) => return self.remove_uncaptured(&resolved, durability, guard),
            moved => moved?,
        };
        let settled = self.finish_removal(&resolved, &staging, &name, durability, guard);
        if matches!(settled, Err(VfsError::IsDirectory)) {
            return Err(VfsError::IsDirectory);
        }

        let captured = LocalCapture::new(staging, Some(name), vec![resolved.folder]);
        Ok(Box::new(captured.after_sync(settled, durability)?))
    }

    /// Returns the staging folder, and the entry's name there.
    fn move_to_staging(
        &self,
        resolved: &ResolvedPath,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<(Arc<StagingFolder>, String)> {
        let staging = self.staging(epoch, guard)?;
        let name = staging.fresh_name('c');

        match self.shared.fs_kind.rename_to_unused(guard, resolved.place(), (&staging.folder, name.as_bytes())) {
            Ok(()) => Ok((staging, name)),
            Err(VfsError::NotFound) => Err(staging.missing_error(guard)),
            Err(error) => Err(error),
        }
    }

    fn remove_uncaptured(
        &self,
        resolved: &ResolvedPath,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Box<dyn CapturedFile>> {
        let removed = self.shared.unlink_uncaptured(resolved.place(), guard)?;

        match self.shared.sync_if_durable(&resolved.folder, durability, guard) {
            Ok(()) => Ok(Box::new(removed)),
            Err(after) => Err(removed.into_error(after)),
        }
    }

    fn finish_removal(
        &self,
        resolved: &ResolvedPath,
        staging: &StagingFolder,
        name: &str,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        self.require_file(resolved, staging, name, guard)?;
        #[cfg(feature = "planted-bugs")]
        if super::CREDITS_BEFORE_SYNC.load(std::sync::atomic::Ordering::Relaxed) {
            return Ok(());
        }
        self.shared.sync_if_durable(&resolved.folder, durability, guard)
    }

    /// If the entry just moved into the staging folder is a directory, moves it back and fails. A directory may have
    /// replaced the file between the type check and the move.
    fn require_file(
        &self,
        resolved: &ResolvedPath,
        staging: &StagingFolder,
        name: &str,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        let guard = &lease_only(guard);
        let captured = staging.lstat(name, guard)?;
        if captured.is_none_or(|stat| kind(&stat) != FileKind::Directory) {
            return Ok(());
        }
        let held = (&staging.folder, name.as_bytes());
        if self.shared.move_private(guard, held, resolved.place()).is_err() {
            keep_aside(&self.shared, held, "a directory was caught by a remove and its name is taken", guard)?;
        }
        Err(VfsError::IsDirectory)
    }
}
