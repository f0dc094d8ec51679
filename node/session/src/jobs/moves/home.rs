//! Access to the old or the new home folder, for the node that moves a user's files.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_model::{Amount, MoveStage, Root};
use flotilla_vfs::{
    Durability, FileKind, FileStat, GuardRef, InodeName, NoGuard, Owner, StagedUpload, Storage, VfsError, VfsResult,
};

use super::attempt::{MoveAttempt, MoveError};
use super::no_clobber::NoClobberGuard;
use crate::files::path::VPath;
use crate::storages::StorageState;

/// The number of files that are checked, copied or removed concurrently.
pub(super) const MAX_CONCURRENT_FILES: usize = 8;
/// The maximum number of files in a move. It bounds memory, because the record of copied files takes about 120 bytes
/// for each, and folders are listed whole.
pub(super) const MAX_FILES: usize = 5_000_000;
pub(super) const TOO_MANY: VfsError = VfsError::Unsupported("moving more than 5,000,000 files and folders");
/// The maximum path length. It bounds the walk, because folders in a Tahoe grid can form cycles.
const MAX_PATH_BYTES: usize = 4_096;

pub(super) struct Home {
    pub storage: Arc<dyn Storage>,
    pub root: Arc<dyn flotilla_vfs::Root>,
    pub place: Root,
    pub guard: GuardRef,
    state: Arc<StorageState>,
    number: u64,
    epoch: u64,
}

impl Home {
    /// Opens a home folder, and aborts the unfinished uploads of nodes that worked on this move before (protocol rule
    /// 15.2).
    pub async fn open(attempt: &MoveAttempt, place: &Root) -> Result<Home, MoveError> {
        Home::try_open(attempt, place).await.map_err(|error| MoveError::at(&place.to_string(), &error))
    }

    async fn try_open(attempt: &MoveAttempt, place: &Root) -> VfsResult<Home> {
        let (row, storages, state) = (&attempt.row, &attempt.services.storages, attempt.services.cluster.state());
        let user = state.user(&row.username);
        let secret = match user.is_some_and(|user| user.home == *place) {
            true => state.filesystem(&row.username),
            false if (row.stage == MoveStage::Removing) == (*place == row.from) => {
                state.other_filesystem(&row.username)
            }
            false => None,
        };
        let state = storages.sealed_or_configured(secret.map(Arc::as_ref), &place.storage).await?;
        let (storage, guard) = (Arc::clone(&state.storage), Arc::clone(&attempt.guard));
        let (number, epoch) = (row.number.0, attempt.lease.epoch().0);
        let own = |id: u32| (id != 0).then_some(id);
        let owner = user.map_or(Owner::default(), |user| Owner { uid: own(user.uid), gid: own(user.gid) });
        let root = storage.open_root_as(place.path(), number, owner).await?;
        for earlier in storage.sweep(place.path(), number, Box::new(move |other| other != epoch), &guard).await? {
            storage.fence(place.path(), number, earlier, &guard).await?;
        }
        Ok(Home { storage, root, place: place.clone(), guard, state, number, epoch })
    }

    /// Fails if the storage's base folder was swapped for a different folder. Listings of the home cannot be trusted
    /// then.
    pub fn check_storage(&self) -> Result<(), MoveError> {
        Ok(self.state.check()?)
    }

    pub fn error_at(&self, path: &VPath, error: &VfsError) -> MoveError {
        MoveError::at(&format!("{} in {}", path.to_log_string(), self.place), error)
    }

    pub async fn stat(&self, path: &VPath) -> VfsResult<Option<FileStat>> {
        unless_gone(self.root.stat(path.as_bytes(), false, &self.guard).await)
    }

    /// Lists a folder. The result is empty if a subfolder no longer exists.
    pub async fn list(&self, folder: &VPath) -> Result<BTreeMap<Vec<u8>, FileStat>, MoveError> {
        let listed = async {
            if folder.as_bytes().len() > MAX_PATH_BYTES {
                return Err(VfsError::NameTooLong);
            }
            let (mut dir, mut all) = (self.root.open_dir(folder.as_bytes(), &self.guard).await?, BTreeMap::new());
            while all.len() <= MAX_FILES {
                let entries = dir.next(1_000, &self.guard).await?;
                if entries.is_empty() {
                    return Ok(all);
                }
                all.extend(entries.into_iter().map(|entry| (entry.name, entry.stat)));
            }
            Err(TOO_MANY)
        };
        let listed = if folder.is_root() { listed.await.map(Some) } else { unless_gone(listed.await) };
        listed.map(Option::unwrap_or_default).map_err(|error| self.error_at(folder, &error))
    }

    /// Atomically stores the content that `fill` writes. Returns the new file's inode.
    pub async fn store<Filled: Future<Output = VfsResult<()>>>(
        &self,
        path: &VPath,
        guard: &GuardRef,
        fill: impl FnOnce(Arc<dyn StagedUpload>) -> Filled,
    ) -> VfsResult<InodeName> {
        let staged = self.root.stage(path.as_bytes(), 0o600, self.epoch, guard).await?;
        let published = match fill(Arc::clone(&staged)).await {
            Ok(()) => staged.publish(Durability::Close, guard).await,
            Err(error) => Err(error),
        };
        staged.discard().await?;
        if let Some(replaced) = published? {
            replaced.measure_and_unlink(&NoGuard::shared()).await?;
        }
        Ok(staged.inode())
    }

    /// Returns whether the file still matches `seen`. Ignores `atime`, which reading changes.
    pub async fn is_unchanged(&self, path: &VPath, seen: &FileStat) -> VfsResult<bool> {
        Ok(self.stat(path).await?.is_some_and(|now| FileStat { atime: seen.atime, ..now } == *seen))
    }

    /// Removes the file that `seen` describes. Returns `false` if another file has taken its name.
    pub async fn remove_seen(&self, path: &VPath, seen: &FileStat) -> VfsResult<bool> {
        match self.remove(path, &NoClobberGuard::guard(&self.guard, Some(seen))).await {
            Err(VfsError::Exists) => Ok(false),
            removed => removed.map(|()| true),
        }
    }

    /// Removes a bookkeeping file of the move, such as its journal.
    pub async fn remove_file(&self, path: &VPath) -> VfsResult<()> {
        self.remove(path, &self.guard).await
    }

    pub async fn remove(&self, path: &VPath, guard: &GuardRef) -> VfsResult<()> {
        match unless_gone(self.root.remove(path.as_bytes(), self.epoch, Durability::Close, guard).await)? {
            Some(captured) => captured.measure_and_unlink(&NoGuard::shared()).await.map(drop),
            None => Ok(()),
        }
    }

    /// Removes this move's staged files from the home.
    pub async fn leave(&self) -> Result<(), MoveError> {
        // Fence only object stores. On a file system a fence would block this epoch's next attempt, and `forget` needs
        // none.
        if self.root.objects().is_some() {
            self.storage.fence(self.place.path(), self.number, self.epoch, &self.guard).await?;
        }
        Ok(self.storage.forget(self.number, &self.guard).await?)
    }
}

/// Maps a missing path to `None`. An active user may remove a name, or replace a folder with a file.
pub(super) fn unless_gone<T>(found: VfsResult<T>) -> VfsResult<Option<T>> {
    match found {
        Err(VfsError::NotFound | VfsError::NotDirectory) => Ok(None),
        found => found.map(Some),
    }
}

/// Returns the quota usage of a file or a symlink.
pub(super) fn size_of(stat: &FileStat) -> Amount {
    Amount::of(if stat.kind == FileKind::File { stat.size } else { 0 }, 1)
}
