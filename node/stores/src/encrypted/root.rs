//! A root folder whose file contents are encrypted. Names, folders and attributes are stored unencrypted.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_vfs::*;

use super::format::{Passphrase, stored_size};
use super::reader::{IN_PLACE, Reader};
use super::sizes::{self, PlaintextSizes};
use super::staged::Upload;
use super::writer::Writer;
use crate::memory::MemoryBudget;
use crate::store::CHANGED;

pub struct EncryptedRoot {
    pub inner: Arc<dyn Root>,
    pub passphrase: Passphrase,
    pub memory: Arc<MemoryBudget>,
}

type ReplaceResult = VfsResult<Option<Box<dyn CapturedFile>>>;

impl EncryptedRoot {
    /// Wraps an upload in the encryption layer. `base` provides its initial content.
    fn upload(&self, inner: Arc<dyn StagedUpload>, base: Option<Reader>) -> Arc<dyn StagedUpload> {
        let is_version_in_folder = base.is_some() && self.inner.objects().is_none();
        let store = self.inner.objects();
        let writer = Writer::new(Arc::clone(&inner), self.passphrase.clone(), Arc::clone(&self.memory), base, store);
        Upload::new(inner, writer, is_version_in_folder)
    }

    /// Opens the existing file that an upload will modify. `seen` is the metadata that the caller used to charge the
    /// quota. Fails if the file's inode or size has changed since then.
    async fn base(&self, path: &[u8], seen: &FileStat, guard: &GuardRef) -> VfsResult<Reader> {
        let file = self.inner.open(path, OpenHow { read: true, ..OpenHow::default() }, guard).await?;
        let base = Reader::open(file, &self.passphrase, guard).await?;
        if (base.inode(), base.size) == (seen.inode, seen.size) { Ok(base) } else { Err(CHANGED) }
    }
}

fn as_stored(seen: &FileStat) -> FileStat {
    FileStat { size: stored_size(seen.size), ..seen.clone() }
}

#[async_trait]
impl Root for EncryptedRoot {
    fn objects(&self) -> Option<&dyn ObjectOps> {
        self.inner.objects().and(Some(self))
    }

    fn has_versions(&self) -> bool {
        true
    }

    fn stays_missing(&self) -> bool {
        self.inner.stays_missing()
    }

    async fn stat(&self, path: &[u8], follow: bool, guard: &GuardRef) -> VfsResult<FileStat> {
        self.inner.stat(path, follow, guard).await.map(sizes::stat)
    }

    async fn set_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        if wanted.size.is_some() { Err(IN_PLACE) } else { self.inner.set_stat(path, wanted, guard).await }
    }

    async fn set_link_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        self.inner.set_link_stat(path, wanted, guard).await
    }

    async fn open_dir(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Box<dyn Dir>> {
        Ok(Box::new(PlaintextSizes(self.inner.open_dir(path, guard).await?)))
    }

    async fn make_dir(&self, path: &[u8], mode: u32, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        self.inner.make_dir(path, mode, durability, guard).await
    }

    async fn sync_name(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        self.inner.sync_name(path, guard).await
    }

    async fn remove_dir(&self, path: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        self.inner.remove_dir(path, durability, guard).await
    }

    async fn symlink(&self, path: &[u8], target: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        self.inner.symlink(path, target, durability, guard).await
    }

    async fn read_link(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>> {
        self.inner.read_link(path, guard).await
    }

    async fn real_path(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>> {
        self.inner.real_path(path, guard).await
    }

    /// Opens a file for reading, or creates an empty file with EXCL, which needs no encryption. Refuses any other open
    /// for writing.
    async fn open(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<Arc<dyn File>> {
        if how.write && !how.exclusive {
            return Err(IN_PLACE);
        }
        let file = Reader::open(self.inner.open(path, how, guard).await?, &self.passphrase, guard).await;
        Ok(Arc::new(file.map_err(|error| if how.exclusive { VfsError::Made(error.into()) } else { error })?))
    }

    async fn stage(&self, path: &[u8], mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<dyn StagedUpload>> {
        Ok(self.upload(self.inner.stage(path, mode, epoch, guard).await?, None))
    }

    async fn look_up(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Lookup> {
        let mut lookup = self.inner.look_up(path, guard).await?;
        lookup.stat = lookup.stat.map(sizes::stat);
        Ok(lookup)
    }

    async fn stage_after(
        &self,
        lookup: Lookup,
        path: &[u8],
        mode: u32,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Arc<dyn StagedUpload>> {
        Ok(self.upload(self.inner.stage_after(lookup, path, mode, epoch, guard).await?, None))
    }

    async fn stage_as(
        &self,
        path: &[u8],
        begin: UploadStart<'_>,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Arc<dyn StagedUpload>> {
        match begin {
            UploadStart::Exclusive => Ok(self.upload(self.inner.stage_as(path, begin, epoch, guard).await?, None)),
            UploadStart::Version(of) => {
                let base = self.base(path, of, guard).await?;
                let inner = match self.inner.has_versions() {
                    true => self.inner.stage_as(path, UploadStart::Version(&as_stored(of)), epoch, guard).await?,
                    false => self.inner.stage(path, of.mode & 0o777, epoch, guard).await?,
                };
                Ok(self.upload(inner, Some(base)))
            }
            // The key is not bound to the name, so the stored bytes are copied and nothing is written here.
            UploadStart::Move { from, of, replaces } => {
                let begin = UploadStart::Move { from, of: &as_stored(of), replaces };
                Ok(self.upload(self.inner.stage_as(path, begin, epoch, guard).await?, None))
            }
        }
    }

    async fn remove(
        &self,
        path: &[u8],
        epoch: u64,
        how: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Box<dyn CapturedFile>> {
        self.inner.remove(path, epoch, how, guard).await.map(sizes::captured).map_err(sizes::error)
    }

    async fn rename(&self, from: &[u8], to: &[u8], epoch: u64, how: Durability, guard: &GuardRef) -> VfsResult<()> {
        self.inner.rename(from, to, epoch, how, guard).await
    }

    async fn rename_to_unused(
        &self,
        from: &[u8],
        to: &[u8],
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<()> {
        self.inner.rename_to_unused(from, to, durability, guard).await
    }

    async fn rename_over(
        &self,
        from: &[u8],
        to: &[u8],
        epoch: u64,
        how: Durability,
        guard: &GuardRef,
    ) -> ReplaceResult {
        sizes::replaced(self.inner.rename_over(from, to, epoch, how, guard).await)
    }

    async fn hard_link(&self, from: &[u8], to: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        self.inner.hard_link(from, to, durability, guard).await
    }

    async fn hidden_copy(&self, name: &str, guard: &GuardRef) -> VfsResult<HiddenCopy> {
        self.inner.hidden_copy(name, guard).await
    }

    async fn hidden_copies(&self, guard: &GuardRef) -> VfsResult<Vec<String>> {
        self.inner.hidden_copies(guard).await
    }

    async fn publish_hidden_copy(&self, name: &str, to: &[u8], epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        self.inner.publish_hidden_copy(name, to, epoch, guard).await
    }

    async fn remove_hidden_copy(&self, name: &str, epoch: u64, guard: &GuardRef) -> VfsResult<Box<dyn CapturedFile>> {
        self.inner.remove_hidden_copy(name, epoch, guard).await.map(sizes::captured).map_err(sizes::error)
    }

    async fn space(&self, guard: &GuardRef) -> VfsResult<Space> {
        self.inner.space(guard).await
    }
}

impl EncryptedRoot {
    fn store(&self) -> &dyn ObjectOps {
        self.inner.objects().expect("only a root in a store offers objects")
    }
}

#[async_trait]
impl ObjectOps for EncryptedRoot {
    fn folder_inode(&self, path: &[u8]) -> VfsResult<InodeName> {
        self.store().folder_inode(path)
    }

    async fn names_in(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Option<Vec<Vec<u8>>>> {
        self.store().names_in(path, guard).await
    }

    fn retry_time(&self) -> Duration {
        self.store().retry_time()
    }

    async fn removes_conditionally(&self, guard: &GuardRef) -> VfsResult<bool> {
        self.store().removes_conditionally(guard).await
    }

    fn stores_attributes(&self, wanted: &SetStat) -> bool {
        self.store().stores_attributes(wanted)
    }

    async fn authorize_move(&self, from: &[u8], to: &[u8], replaces: bool, guard: &GuardRef) -> VfsResult<FileStat> {
        self.store().authorize_move(from, to, replaces, guard).await.map(sizes::stat)
    }

    fn links_folders(&self) -> bool {
        self.inner.objects().is_some_and(ObjectOps::links_folders)
    }

    async fn unlink_folder(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        self.inner.objects().ok_or(VfsError::NotEmpty)?.unlink_folder(path, guard).await
    }

    async fn move_folder(&self, from: &[u8], to: &[u8], guard: &GuardRef) -> VfsResult<bool> {
        self.store().move_folder(from, to, guard).await
    }
}
