//! Types that allow a change to the storage only after the staged uploads of ended node leases are removed (protocol
//! rule 8.5). The compiler enforces this order.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{
    Dir, Durability, File, FileStat, GuardRef, InodeName, Lookup, OpenHow, Root, SetStat, Space, StagedUpload,
    VfsResult, Writers,
};

use super::Mount;
use crate::files::FileError;
use crate::ledger::AccountHandle;
use crate::session::Work;

/// A token that lets an operation change the storage. It proves that nodes known to have lost their lease can no longer
/// publish uploads in this account.
pub(crate) struct Change<'a> {
    work: &'a Work,
    mount: &'a Mount,
    pub account: Arc<AccountHandle>,
}

impl Change<'_> {
    /// Returns write access to the mount's root folder.
    pub fn root(&self) -> &dyn Root {
        &*self.mount.root.0
    }
}

impl Deref for Change<'_> {
    type Target = Work;

    fn deref(&self) -> &Work {
        self.work
    }
}

impl Mount {
    pub(crate) async fn begin_change<'a>(&'a self, work: &'a Work) -> Result<Change<'a>, FileError> {
        if self.read_only {
            return Err(FileError::Denied);
        }
        self.end_download_series();
        let account = self.enter_account(work).await?;
        account.before_change(&work.guard).await.map_err(|error| self.failure(error))?;
        Ok(Change { work, mount: self, account })
    }

    /// Removes the staged uploads of ended leases again, between a change and its reply. A node may have lost its lease
    /// during a sync, and its late upload must not undo an acknowledged change.
    pub(crate) async fn before_answer(&self, work: &Work) -> Result<(), FileError> {
        self.begin_change(work).await.map(drop)
    }
}

/// A read-only view of a root or a file. Changing names, bytes or attributes requires [`Self::writable`].
pub(crate) struct ReadOnly<T: ?Sized>(Arc<T>);

impl<T: ?Sized> Clone for ReadOnly<T> {
    fn clone(&self) -> Self {
        ReadOnly(Arc::clone(&self.0))
    }
}

impl<T: ?Sized> ReadOnly<T> {
    pub fn new(inner: Arc<T>) -> Self {
        ReadOnly(inner)
    }

    pub fn writable<'a>(&'a self, _change: &'a Change<'_>) -> &'a T {
        &self.0
    }
}

impl ReadOnly<dyn Root> {
    pub fn has_objects(&self) -> bool {
        self.0.objects().is_some()
    }

    pub fn retry_time(&self) -> Duration {
        self.0.objects().map_or(Duration::ZERO, |objects| objects.retry_time())
    }

    pub fn has_versions(&self) -> bool {
        self.0.has_versions()
    }

    pub fn stays_missing(&self) -> bool {
        self.0.stays_missing()
    }

    pub async fn keep_unchanged(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Option<ReadOnly<dyn File>>> {
        Ok(self.0.keep_unchanged(path, guard).await?.map(ReadOnly::new))
    }

    pub async fn has_writer(&self, path: &[u8], writers: Writers, guard: &GuardRef) -> VfsResult<bool> {
        self.0.has_writer(path, writers, guard).await
    }

    pub async fn folder_name(&self, path: &[u8], guard: &GuardRef) -> VfsResult<InodeName> {
        match self.0.objects() {
            Some(objects) => objects.folder_inode(path),
            None => Ok(self.0.stat(path, true, guard).await?.inode),
        }
    }

    pub async fn names_in(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Option<Vec<Vec<u8>>>> {
        match self.0.objects() {
            Some(objects) => objects.names_in(path, guard).await,
            None => Ok(None),
        }
    }

    pub async fn stat(&self, path: &[u8], follow: bool, guard: &GuardRef) -> VfsResult<FileStat> {
        self.0.stat(path, follow, guard).await
    }

    pub async fn look_up(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Lookup> {
        self.0.look_up(path, guard).await
    }

    pub async fn open_dir(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Box<dyn Dir>> {
        self.0.open_dir(path, guard).await
    }

    pub async fn read_link(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>> {
        self.0.read_link(path, guard).await
    }

    pub async fn real_path(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Vec<u8>> {
        self.0.real_path(path, guard).await
    }

    pub async fn sync_name(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        self.0.sync_name(path, guard).await
    }

    pub async fn space(&self, guard: &GuardRef) -> VfsResult<Space> {
        self.0.space(guard).await
    }

    pub async fn open(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Arc<dyn File>> {
        self.0.open(path, OpenHow { read: true, ..OpenHow::default() }, guard).await
    }
}

impl<T: File + ?Sized> ReadOnly<T> {
    pub fn inode(&self) -> InodeName {
        self.0.inode()
    }

    pub fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<VfsResult<usize>> {
        self.0.read_now(offset, len, out)
    }

    pub async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        self.0.read(offset, len, guard).await
    }

    pub async fn fstat(&self, guard: &GuardRef) -> VfsResult<FileStat> {
        self.0.stat(guard).await
    }

    pub async fn has_other_writer(&self) -> bool {
        self.0.has_other_writer().await
    }

    pub async fn unmark_writer(&self) {
        self.0.unmark_writer().await
    }

    pub async fn sync(&self, guard: &GuardRef) -> VfsResult<()> {
        self.0.sync(guard).await
    }

    pub async fn flush(&self, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        self.0.flush(durability, guard).await
    }
}

/// No other session sees a staged file, so changing its destination or removing it needs no [`Change`] token.
impl ReadOnly<dyn StagedUpload> {
    pub fn as_file(&self) -> ReadOnly<dyn File> {
        ReadOnly(self.0.clone())
    }

    pub fn target(&self) -> (InodeName, Vec<u8>) {
        self.0.target()
    }

    pub async fn retarget(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        self.0.retarget(path, guard).await
    }

    pub async fn is_root_replaced(&self, guard: &GuardRef) -> VfsResult<bool> {
        self.0.is_root_replaced(guard).await
    }

    pub fn keep_open(&self) {
        self.0.keep_open()
    }

    pub async fn mark_writer(&self, guard: &GuardRef) -> VfsResult<()> {
        self.0.mark_writer(guard).await
    }

    pub fn name(&self) -> &str {
        self.0.name()
    }

    pub async fn in_the_way(&self, guard: &GuardRef) -> VfsResult<Option<FileStat>> {
        self.0.stat_target(guard).await
    }

    /// Truncates the file to `length` bytes, and syncs it.
    pub async fn cut(&self, length: u64, guard: &GuardRef) -> VfsResult<()> {
        self.0.set_stat(SetStat { size: Some(length), ..SetStat::default() }, guard).await?;
        self.0.sync(guard).await
    }

    pub async fn unstored(&self) -> Option<SetStat> {
        self.0.unstored_attributes().await
    }

    pub fn is_published(&self) -> bool {
        self.0.is_published()
    }

    pub async fn close_published(&self) {
        self.0.close_published().await
    }

    pub async fn discard(&self) -> VfsResult<()> {
        self.0.discard().await
    }
}
