//! One of a move's two homes, as its runner uses it.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_model::{Amount, MoveStage, Root};
use flotilla_vfs::{
    Durability, FileKind, FileStat, GuardRef, InodeName, NoGuard, Owner, Staged, Storage, VfsError, VfsResult,
};

use super::attempt::{Attempt, Trouble};
use super::careful::Careful;
use crate::path::VPath;
use crate::storages::StorageState;

/// Files that are looked at, copied or removed together.
pub(super) const LANES: usize = 8;
/// The journal has some 120 bytes in memory for each, and a listing holds all of one folder.
pub(super) const MOST_FILES: usize = 5_000_000;
pub(super) const TOO_MANY: VfsError = VfsError::Unsupported("moving more than 5,000,000 files and folders");
/// Folders of a grid may contain each other.
const LONGEST_PATH: usize = 4_096;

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
    /// Opens it, and destroys the drafts of earlier runners there (15.2).
    pub async fn open(attempt: &Attempt, place: &Root) -> Result<Home, Trouble> {
        Home::try_open(attempt, place).await.map_err(|error| Trouble::at(&place.to_string(), &error))
    }

    async fn try_open(attempt: &Attempt, place: &Root) -> VfsResult<Home> {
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

    /// Refuses if another folder has come into the storage's place: what was seen there says nothing.
    pub fn check_storage(&self) -> Result<(), Trouble> {
        Ok(self.state.check()?)
    }

    pub fn trouble(&self, path: &VPath, error: &VfsError) -> Trouble {
        Trouble::at(&format!("{} in {}", path.shown(), self.place), error)
    }

    pub async fn stat(&self, path: &VPath) -> VfsResult<Option<FileStat>> {
        unless_gone(self.root.stat(path.as_bytes(), false, &self.guard).await)
    }

    /// Empty for a folder that has gone.
    pub async fn list(&self, folder: &VPath) -> Result<BTreeMap<Vec<u8>, FileStat>, Trouble> {
        let listed = async {
            if folder.as_bytes().len() > LONGEST_PATH {
                return Err(VfsError::NameTooLong);
            }
            let (mut dir, mut all) = (self.root.open_dir(folder.as_bytes(), &self.guard).await?, BTreeMap::new());
            while all.len() <= MOST_FILES {
                let entries = dir.next(1_000, &self.guard).await?;
                if entries.is_empty() {
                    return Ok(all);
                }
                all.extend(entries.into_iter().map(|entry| (entry.name, entry.stat)));
            }
            Err(TOO_MANY)
        };
        let listed = if folder.is_root() { listed.await.map(Some) } else { unless_gone(listed.await) };
        listed.map(Option::unwrap_or_default).map_err(|error| self.trouble(folder, &error))
    }

    /// Stores what `fill` writes, whole or not at all. Returns the new file's inode.
    pub async fn store<Filled: Future<Output = VfsResult<()>>>(
        &self,
        path: &VPath,
        guard: &GuardRef,
        fill: impl FnOnce(Arc<dyn Staged>) -> Filled,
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

    /// Reading a file changes only its `atime`.
    pub async fn is_unchanged(&self, path: &VPath, seen: &FileStat) -> VfsResult<bool> {
        Ok(self.stat(path).await?.is_some_and(|now| FileStat { atime: seen.atime, ..now } == *seen))
    }

    /// Removes a file that was just seen. `false`: another has taken its name.
    pub async fn remove_seen(&self, path: &VPath, seen: &FileStat) -> VfsResult<bool> {
        match self.remove(path, &Careful::guard(&self.guard, Some(seen))).await {
            Err(VfsError::Exists) => Ok(false),
            removed => removed.map(|()| true),
        }
    }

    /// Removes one of the move's own files.
    pub async fn remove_file(&self, path: &VPath) -> VfsResult<()> {
        self.remove(path, &self.guard).await
    }

    pub async fn remove(&self, path: &VPath, guard: &GuardRef) -> VfsResult<()> {
        match unless_gone(self.root.remove(path.as_bytes(), self.epoch, Durability::Close, guard).await)? {
            Some(caught) => caught.measure_and_unlink(&NoGuard::shared()).await.map(drop),
            None => Ok(()),
        }
    }

    /// Removes what this move has staged here.
    pub async fn leave(&self) -> Result<(), Trouble> {
        // The fence of a folder would refuse this epoch's next attempt. `forget` does without it.
        if self.root.objects().is_some() {
            self.storage.fence(self.place.path(), self.number, self.epoch, &self.guard).await?;
        }
        Ok(self.storage.forget(self.number, &self.guard).await?)
    }
}

/// While the user works, a name may go, or a file may take a folder's.
pub(super) fn unless_gone<T>(found: VfsResult<T>) -> VfsResult<Option<T>> {
    match found {
        Err(VfsError::NotFound | VfsError::NotDirectory) => Ok(None),
        found => found.map(Some),
    }
}

/// Returns what a quota counts for a file or a symlink.
pub(super) fn size_of(stat: &FileStat) -> Amount {
    Amount::of(if stat.kind == FileKind::File { stat.size } else { 0 }, 1)
}
