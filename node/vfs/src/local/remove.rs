//! Removes a file or symlink by capturing it in staging, so that the credit is for exactly the removed file.

use crate::{Durability, FileKind, GuardRef, VfsError, VfsResult};

use super::capture::CaughtFile;
use super::exchange::keep_aside;
use super::resolve::{Access, Spot};
use super::root::OpenRoot;
use super::staging::StagingFolder;
use super::system::{by_lease, kind};

impl OpenRoot {
    pub(super) fn remove(
        &self,
        path: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<CaughtFile> {
        let spot = self.spot(path, Access::Sync, guard)?;
        if kind(&spot.stat(guard)?) == FileKind::Directory {
            return Err(VfsError::IsDirectory);
        }
        let staging = self.staging(epoch, guard)?;
        let name = staging.fresh_name('c');
        // A plain rename is enough, because the staging name is unique.
        let call = || rustix::fs::renameat(&spot.folder, &spot.name[..], &staging.folder, &name);
        self.shared.keeper.rename(guard, spot.place(), (&staging.folder, name.as_bytes()), call).map_err(|error| {
            match error {
                VfsError::NotFound => staging.missing(guard),
                other => other,
            }
        })?;
        let settled = self.settle_removal(&spot, &staging, &name, durability, guard);
        if matches!(settled, Err(VfsError::IsDirectory)) {
            return Err(VfsError::IsDirectory);
        }
        CaughtFile::new(staging, Some(name), vec![spot.folder]).settled(settled, durability)
    }

    fn settle_removal(
        &self,
        spot: &Spot,
        staging: &StagingFolder,
        name: &str,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        self.require_file(spot, staging, name, guard)?;
        #[cfg(feature = "planted-bugs")]
        if super::CREDITS_BEFORE_SYNC.load(std::sync::atomic::Ordering::Relaxed) {
            return Ok(());
        }
        self.shared.settle_folder(&spot.folder, durability, guard)
    }

    /// Restores the captured entry and fails if it is a directory. One may have taken the name since the stat.
    fn require_file(&self, spot: &Spot, staging: &StagingFolder, name: &str, guard: &GuardRef) -> VfsResult<()> {
        let guard = &by_lease(guard);
        let caught = staging.look(name, guard)?;
        if caught.is_none_or(|stat| kind(&stat) != FileKind::Directory) {
            return Ok(());
        }
        let held = (&staging.folder, name.as_bytes());
        if self.shared.place_new(guard, held, spot.place()).is_err() {
            keep_aside(&self.shared, held, "a directory was caught by a remove and its name is taken", guard)?;
        }
        Err(VfsError::IsDirectory)
    }
}
