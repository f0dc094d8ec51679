//! Removes a file or symlink by moving it into a hidden staging folder. It is measured there, so the freed quota is
//! that of exactly the removed file.

use crate::{Durability, FileKind, GuardRef, VfsError, VfsResult};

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
    ) -> VfsResult<LocalCapture> {
        let resolved = self.resolve(path, Access::Sync, guard)?;
        if kind(&resolved.stat(guard)?) == FileKind::Directory {
            return Err(VfsError::IsDirectory);
        }
        let staging = self.staging(epoch, guard)?;
        let name = staging.fresh_name('c');
        self.shared.fs_kind.rename_to_unused(guard, resolved.place(), (&staging.folder, name.as_bytes())).map_err(
            |error| match error {
                VfsError::NotFound => staging.missing_error(guard),
                other => other,
            },
        )?;
        let settled = self.finish_removal(&resolved, &staging, &name, durability, guard);
        if matches!(settled, Err(VfsError::IsDirectory)) {
            return Err(VfsError::IsDirectory);
        }
        LocalCapture::new(staging, Some(name), vec![resolved.folder]).after_sync(settled, durability)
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
