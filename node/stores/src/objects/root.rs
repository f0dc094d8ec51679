//! Implements [`Root`] and [`ObjectOps`] for a root in a store.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_vfs::*;

use super::home::{ObjectRoot, child_prefix};
use super::listing::{Folder, Pages};
use super::publish::ATTEMPTS;
use super::reader::Reader;
use crate::store::{CHANGED, name_of, split};

/// The capacity reported to clients, 1 PiB. Object stores report no capacity, and with this large value clients see
/// their quota as the limit.
const REPORTED_CAPACITY: u64 = 1 << 50;

#[async_trait]
impl Root for ObjectRoot {
    fn objects(&self) -> Option<&dyn ObjectOps> {
        Some(self)
    }

    async fn stat(&self, path: &[u8], _follow: bool, guard: &GuardRef) -> VfsResult<FileStat> {
        Ok(self.stat_of(&self.find(&self.authorized_key(path, guard)?, guard).await?.ok_or(VfsError::NotFound)?))
    }

    /// Sets a folder's `no-write`, and ignores all other attributes. Clients would treat an error as a failed upload.
    async fn set_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        let key = self.authorized_key(path, guard)?;
        let Some(mode) = wanted.mode.filter(|_| self.store.capabilities().keeps_no_write) else { return Ok(()) };
        let Some(folder) = self.store.head(&key, guard).await?.filter(|found| found.is_folder) else { return Ok(()) };
        match (folder.attributes.no_write, mode & 0o200 == 0) {
            (false, true) => self.store.protect_folder(&folder, guard).await,
            (true, false) => Err(VfsError::Denied),
            _ => Ok(()),
        }
    }

    async fn open_dir(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Box<dyn Dir>> {
        let key = self.key(path)?;
        guard.may_use(b"", NameUse::Operate, &mut || Ok(path.to_vec()))?;
        self.folder(&key, guard).await?;
        let pages = Pages::new(self, child_prefix(&key), false);
        Ok(Box::new(Folder { pages, ready: Default::default(), shown: Vec::new() }))
    }

    async fn make_dir(&self, path: &[u8], _mode: u32, _durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let key = self.authorized_key(path, guard)?;
        self.check_parents(&key, guard).await?;
        match self.find(&key, guard).await? {
            Some(_) => Err(VfsError::Exists),
            None => self.store.make_folder(&key, guard).await,
        }
    }

    async fn remove_dir(&self, path: &[u8], _durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        let key = self.authorized_key(path, guard)?;
        self.folder(&key, guard).await?;
        if self.is_empty(&key, guard).await? {
            self.keep_parent(&key, guard).await;
            // This can fail under MinIO's Object Lock. In a versioned bucket of SeaweedFS, it can succeed and leave the
            // folder.
            self.store.remove_folder(&key, guard).await
        } else {
            Err(VfsError::NotEmpty)
        }
    }

    async fn real_path(&self, path: &[u8], _guard: &GuardRef) -> VfsResult<Vec<u8>> {
        Ok(path.to_vec())
    }

    async fn open(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<Arc<dyn File>> {
        if how.write {
            return Err(VfsError::Unsupported("writing in place"));
        }
        Ok(Arc::new(Reader::open(self, &self.authorized_key(path, guard)?, guard).await?))
    }

    async fn stage(&self, path: &[u8], mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<dyn StagedUpload>> {
        self.stage_after(Lookup::default(), path, mode, epoch, guard).await
    }

    async fn stage_after(
        &self,
        lookup: Lookup,
        path: &[u8],
        _mode: u32,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Arc<dyn StagedUpload>> {
        Ok(Arc::new(self.begin_empty(&lookup, self.authorized_key(path, guard)?, epoch, guard).await?))
    }

    async fn stage_as(
        &self,
        path: &[u8],
        begin: UploadStart<'_>,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Arc<dyn StagedUpload>> {
        Ok(Arc::new(self.begin_as(begin, self.authorized_key(path, guard)?, epoch, guard).await?))
    }

    async fn remove(
        &self,
        path: &[u8],
        _epoch: u64,
        _: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Box<dyn CapturedFile>> {
        let key = self.authorized_key(path, guard)?;
        self.conditions(guard).await?;
        for _ in 0..ATTEMPTS {
            let file = self.file(&key, guard).await?;
            guard.may_remove(&self.stat_of(&file))?;
            self.keep_parent(&key, guard).await;
            if let Some(gone) = self.remove_file(&file, guard).await? {
                return Ok(gone);
            }
        }
        Err(CHANGED)
    }

    async fn space(&self, _guard: &GuardRef) -> VfsResult<Space> {
        let [total_bytes, free_bytes, available_bytes, total_files, free_files] = [REPORTED_CAPACITY; 5];
        Ok(Space { block_size: 4096, total_bytes, free_bytes, available_bytes, total_files, free_files, name_max: 255 })
    }
}

#[async_trait]
impl ObjectOps for ObjectRoot {
    fn folder_inode(&self, path: &[u8]) -> VfsResult<InodeName> {
        Ok(name_of(&self.key(path)?))
    }

    async fn names_in(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Option<Vec<Vec<u8>>>> {
        self.few_names(&child_prefix(&self.key(path)?), guard).await
    }

    fn retry_time(&self) -> Duration {
        self.options.retry_time
    }

    async fn removes_conditionally(&self, guard: &GuardRef) -> VfsResult<bool> {
        Ok(self.conditions(guard).await?.delete)
    }

    fn stores_attributes(&self, wanted: &SetStat) -> bool {
        let capabilities = self.store.capabilities();
        (capabilities.keeps_times && wanted.times.is_some()) || (capabilities.keeps_no_write && wanted.mode.is_some())
    }

    async fn authorize_move(&self, from: &[u8], to: &[u8], replaces: bool, guard: &GuardRef) -> VfsResult<FileStat> {
        let (from, to) = (self.authorized_key(from, guard)?, self.authorized_key(to, guard)?);
        let (source, target) = tokio::try_join!(self.find(&from, guard), self.find(&to, guard))?;
        let source = source.ok_or(VfsError::NotFound)?;
        // A file is copied and then removed, so a late refusal would leave the copy.
        let is_locked_by_store = !self.store.capabilities().keeps_no_write;
        if source.attributes.no_write && (is_locked_by_store || self.is_in_no_write_folder(&from, guard).await?) {
            return Err(VfsError::Denied);
        }
        let source = self.stat_of(&source);
        [&from, &to].into_iter().try_for_each(|key| self.authorize(key, NameUse::Move(source.kind), guard))?;
        match target {
            _ if to.starts_with(&child_prefix(&from)) => Err(VfsError::Invalid("nothing can be moved into itself")),
            Some(_) if !replaces || source.kind == FileKind::Directory => Err(VfsError::Exists),
            Some(target) if target.is_folder => Err(VfsError::IsDirectory),
            _ => Ok(source),
        }
    }

    fn links_folders(&self) -> bool {
        self.store.capabilities().links_folders
    }

    async fn unlink_folder(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        self.store.remove_folder(&self.authorized_key(path, guard)?, guard).await
    }

    async fn move_folder(&self, from: &[u8], to: &[u8], guard: &GuardRef) -> VfsResult<bool> {
        let (from, to) = (self.key(from)?, self.key(to)?);
        self.check_parents(&to, guard).await?;
        if self.store.move_folder(&from, &to, guard).await? {
            return Ok(true);
        }
        if !self.options.rename_folders && !self.is_empty(&from, guard).await? {
            return Err(VfsError::Unsupported("renaming a folder that is not empty"));
        }
        self.store.make_folder(&to, guard).await.map(|()| false)
    }
}

impl ObjectRoot {
    async fn is_in_no_write_folder(&self, key: &str, guard: &GuardRef) -> VfsResult<bool> {
        let is_nested = self.path(key).contains('/');
        Ok(is_nested && self.store.head(split(key).0, guard).await?.is_some_and(|folder| folder.attributes.no_write))
    }
}
