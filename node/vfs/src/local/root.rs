//! Implements [`Root`] for a folder. Each operation is implemented in its own module. This module runs the operations,
//! either on the calling thread or on the blocking pool.

use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use async_trait::async_trait;

use crate::{
    CapturedFile, Dir, Durability, File, FileStat, GuardRef, HiddenCopy, Lookup, OpenHow, Root, SetStat, Space,
    StagedUpload, VfsError, VfsResult, Writers,
};

use super::Shared;
use super::current_root::CurrentRoot;
use super::inline_io::InlineIo;
use super::listing::Listing;
use super::owner::Ownership;
use super::staged::Upload;
use super::staging::StagingFolder;
use super::system::Identity;

/// An open root folder. All paths are resolved under its descriptor.
pub(super) struct OpenRoot {
    pub shared: Arc<Shared>,
    /// The root's path within the storage.
    pub path: String,
    /// When a lookup that bypasses a share's cache last found this directory at `path`.
    pub revalidated_at: parking_lot::Mutex<Instant>,
    pub account: u64,
    pub folder: Arc<OwnedFd>,
    pub identity: Identity,
    /// The identity of `.flotilla`, if this root is the storage's top folder.
    pub hidden_dir: Option<Identity>,
    pub ownership: Ownership,
    /// The most recently used staging folder, with its epoch (node lease). This reference holds the folder open between
    /// operations.
    pub staging: Mutex<Option<(u64, Arc<StagingFolder>)>>,
}

impl OpenRoot {
    pub(super) fn staging(&self, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<StagingFolder>> {
        // Always go through the registry, which checks whether the epoch has ended.
        let folder = self.shared.staging(self.account, epoch, guard)?;
        *self.staging.lock().expect("no holder of this lock panics") = Some((epoch, folder.clone()));
        Ok(folder)
    }

    /// Returns the staging folder that this root has used last, if it is that of `epoch`. It may have been removed.
    pub(super) fn known_staging(&self, epoch: u64) -> VfsResult<Option<Arc<StagingFolder>>> {
        let is_known =
            self.staging.lock().expect("no holder of this lock panics").as_ref().is_some_and(|it| it.0 == epoch);
        if is_known { self.shared.staging.find(self.account, epoch) } else { Ok(None) }
    }
}

/// A root on a file system. Each operation runs in the directory that has the root's path at that moment.
pub struct LocalRoot {
    pub(super) shared: Arc<Shared>,
    pub(super) current: Arc<CurrentRoot>,
}

/// Clones an operation's arguments, so that they can move to a blocking thread.
fn owned_args(root: &LocalRoot, path: &[u8], guard: &GuardRef) -> (Arc<CurrentRoot>, Vec<u8>, GuardRef) {
    (root.current.clone(), path.to_vec(), guard.clone())
}

impl LocalRoot {
    pub(super) fn new(open: OpenRoot) -> Self {
        LocalRoot { shared: open.shared.clone(), current: Arc::new(CurrentRoot::new(open)) }
    }

    fn io(&self) -> &InlineIo {
        &self.shared.io
    }

    /// Runs an operation that changes directory entries. Uses the blocking pool if the operation may sync, either
    /// because `durability` requires it or because too many folders are unsynced.
    async fn run<T: Send + 'static>(&self, durability: Durability, work: impl FnOnce() -> T + Send + 'static) -> T {
        if durability == Durability::Close || self.shared.unsynced_is_full() {
            return self.io().run_blocking(work).await;
        }
        self.io().run(work).await
    }
}

#[async_trait]
impl Root for LocalRoot {
    fn as_local(&self) -> Option<&LocalRoot> {
        Some(self)
    }

    fn stays_missing(&self) -> bool {
        self.current.stays_missing()
    }

    async fn keep_unchanged(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Option<Arc<dyn File>>> {
        let (root, path, guard) = owned_args(self, path, guard);
        let locked = self.io().run_blocking(move || root.get(&guard)?.keep_unchanged(&path, &guard)).await?;
        Ok(locked.map(|file| Arc::new(file) as Arc<dyn File>))
    }

    async fn has_writer(&self, path: &[u8], writers: Writers, guard: &GuardRef) -> VfsResult<bool> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.io().run_blocking(move || root.get(&guard)?.has_writer(&path, writers, &guard)).await
    }

    async fn stat(&self, path: &[u8], follow: bool, guard: &GuardRef) -> VfsResult<FileStat> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.io().run(move || root.get(&guard)?.stat(&path, follow, &guard)).await
    }

    async fn set_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        let (root, path, guard) = owned_args(self, path, guard);
        match wanted.size {
            None => self.io().run(move || root.get(&guard)?.set_stat(&path, wanted, &guard)).await,
            Some(_) => self.io().run_blocking(move || root.get(&guard)?.set_stat(&path, wanted, &guard)).await,
        }
    }

    async fn set_link_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.io().run(move || root.get(&guard)?.set_link_stat(&path, wanted, &guard)).await
    }

    async fn open_dir(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Box<dyn Dir>> {
        let (root, path, guard) = owned_args(self, path, guard);
        let opened = self.io().run(move || root.get(&guard)?.open_dir(&path, &guard)).await?;
        Ok(Box::new(Listing::new(self.shared.clone(), opened)))
    }

    async fn make_dir(&self, path: &[u8], mode: u32, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.run(durability, move || root.get(&guard)?.make_dir(&path, mode, durability, &guard)).await
    }

    async fn sync_name(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.io().run_blocking(move || root.get(&guard)?.sync_name(&path, &guard)).await
    }

    async fn remove_dir(&self, path: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.run(durability, move || root.get(&guard)?.remove_dir(&path, durability, &guard)).await
    }

    async fn symlink(&self, path: &[u8], target: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let (root, path, guard) = owned_args(self, path, guard);
        let target = target.to_vec();
        self.run(durability, move || root.get(&guard)?.symlink(&path, &target, durability, &guard)).await
    }

    async fn read_link(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.io().run(move || root.get(&guard)?.read_link(&path, &guard)).await
    }

    async fn real_path(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.io().run(move || root.get(&guard)?.real_path(&path, &guard)).await
    }

    async fn open(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<Arc<dyn File>> {
        let (root, path, guard) = owned_args(self, path, guard);
        let file = self.io().run(move || root.get(&guard)?.open(&path, how, &guard)).await?;
        Ok(Arc::new(file))
    }

    async fn stage(&self, path: &[u8], mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<dyn StagedUpload>> {
        let (root, path, guard) = owned_args(self, path, guard);
        let stage = move || root.get(&guard)?.target(&path, &guard)?.stage(mode, epoch, &guard);
        Ok(Arc::new(Upload(self.io().run(stage).await?)))
    }

    async fn look_up(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Lookup> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.io().run(move || root.get(&guard)?.look_at_destination(&path, &guard)).await
    }

    async fn stage_after(
        &self,
        lookup: Lookup,
        path: &[u8],
        mode: u32,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Arc<dyn StagedUpload>> {
        if let Some(destination) = lookup.destination {
            let guard = guard.clone();
            match self.io().run(move || destination.stage(mode, epoch, &guard)).await {
                Err(VfsError::NotFound) => {}
                staged => return Ok(Arc::new(Upload(staged?))),
            }
        }

        self.stage(path, mode, epoch, guard).await
    }

    async fn resume(&self, path: &[u8], file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<dyn StagedUpload>> {
        let ((root, path, guard), file) = (owned_args(self, path, guard), file.to_owned());
        Ok(Arc::new(Upload(
            self.io().run_blocking(move || root.get(&guard)?.resume(&path, &file, epoch, &guard)).await?,
        )))
    }

    async fn remove(
        &self,
        path: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Box<dyn CapturedFile>> {
        let (root, path, guard) = owned_args(self, path, guard);
        self.run(durability, move || root.get(&guard)?.remove(&path, epoch, durability, &guard)).await
    }

    async fn rename(
        &self,
        from: &[u8],
        to: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        let (root, from, guard) = owned_args(self, from, guard);
        let to = to.to_vec();
        self.run(durability, move || root.get(&guard)?.rename(&from, &to, epoch, durability, &guard)).await
    }

    async fn rename_to_unused(
        &self,
        from: &[u8],
        to: &[u8],
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        let (root, from, guard) = owned_args(self, from, guard);
        let to = to.to_vec();
        self.run(durability, move || root.get(&guard)?.rename_to_unused(&from, &to, durability, &guard)).await
    }

    async fn rename_over(
        &self,
        from: &[u8],
        to: &[u8],
        epoch: u64,
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        let (root, from, guard) = owned_args(self, from, guard);
        let to = to.to_vec();
        let captured = self
            .io()
            .run_blocking(move || root.get(&guard)?.rename_over(&from, &to, epoch, durability, &guard))
            .await?;
        Ok(captured.map(|captured| Box::new(captured) as Box<dyn CapturedFile>))
    }

    async fn hard_link(&self, from: &[u8], to: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let (root, from, guard) = owned_args(self, from, guard);
        let to = to.to_vec();
        self.run(durability, move || root.get(&guard)?.hard_link(&from, &to, durability, &guard)).await
    }

    async fn hidden_copy(&self, name: &str, guard: &GuardRef) -> VfsResult<HiddenCopy> {
        let (root, name, guard) = owned_args(self, name.as_bytes(), guard);
        self.io().run_blocking(move || root.get(&guard)?.hidden_copy(&name, &guard)).await
    }

    async fn hidden_copies(&self, guard: &GuardRef) -> VfsResult<Vec<String>> {
        let root = self.current.clone();
        let guard = guard.clone();
        self.io().run_blocking(move || root.get(&guard)?.hidden_copies(&guard)).await
    }

    async fn publish_hidden_copy(&self, name: &str, to: &[u8], epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        let (root, name, guard) = owned_args(self, name.as_bytes(), guard);
        let to = to.to_vec();
        self.io().run_blocking(move || root.get(&guard)?.publish_hidden_copy(&name, &to, epoch, &guard)).await
    }

    async fn remove_hidden_copy(&self, name: &str, epoch: u64, guard: &GuardRef) -> VfsResult<Box<dyn CapturedFile>> {
        let (root, name, guard) = owned_args(self, name.as_bytes(), guard);
        let remove = move || root.get(&guard)?.deliveries(&guard)?.remove(&name, epoch, Durability::Close, &guard);
        self.io().run_blocking(remove).await
    }

    async fn space(&self, guard: &GuardRef) -> VfsResult<Space> {
        let (root, guard) = (self.current.clone(), guard.clone());
        self.io().run(move || root.get(&guard)?.space(&guard)).await
    }
}
