//! An encrypted upload, from OPEN until it is published or discarded.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::*;
use tokio::sync::{Mutex, MutexGuard};

use super::sizes;
use super::writer::Writer;
use crate::objects::RemovedObject;
use crate::store::{CHANGED, UPLOAD_ENDED};

pub struct Upload {
    inner: Arc<dyn StagedUpload>,
    /// Whether the upload modifies an existing file and the inner storage is a file system. If so, the encryption layer
    /// must check that the upload replaces that same file. An object store makes this check itself.
    is_version_in_folder: bool,
    state: Mutex<State>,
    size: AtomicU64,
    /// Whether the upload was discarded at CLOSE because the client opened an existing file and left its content
    /// unchanged.
    is_dropped: AtomicBool,
}

struct State {
    writer: Writer,
    /// The attributes that the client has set. Times are applied again after the last block is written.
    wanted: SetStat,
    /// Whether the upload has failed, or was published or discarded. It is also `true` during each write, so that a
    /// cancelled write leaves the upload failed.
    is_over: bool,
}

/// A guard that skips permission checks. It is used when a modified copy of a file replaces the original.
///
/// The client's OPEN request already authorized the change. Also, a client whose OPEN created the file must not need
/// the overwrite permission to write to it.
struct ReplaceBaseGuard(GuardRef);

impl Guard for ReplaceBaseGuard {
    fn check(&self) -> Result<(), Stopped> {
        self.0.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.0.check_lease()
    }
}

type ReplaceResult = VfsResult<Option<Box<dyn CapturedFile>>>;

impl Upload {
    pub fn new(inner: Arc<dyn StagedUpload>, writer: Writer, is_version_in_folder: bool) -> Arc<Self> {
        let (size, state) = (writer.size.into(), State { writer, wanted: SetStat::default(), is_over: false }.into());
        Arc::new(Upload { inner, is_version_in_folder, state, size, is_dropped: AtomicBool::new(false) })
    }

    async fn state(&self) -> VfsResult<MutexGuard<'_, State>> {
        Some(self.state.lock().await).filter(|state| !state.is_over).ok_or(UPLOAD_ENDED)
    }

    /// Encrypts and writes the upload's remaining blocks. A second call writes nothing.
    async fn finish(&self, state: &mut State, guard: &GuardRef) -> VfsResult<()> {
        if state.writer.is_changed {
            state.writer.finish(guard).await?;
            if let times @ Some(_) = state.wanted.times.take() {
                self.inner.set_stat(SetStat { times, ..SetStat::default() }, guard).await?;
            }
        }
        Ok(())
    }

    async fn is_base_at_name(&self, state: &State, guard: &GuardRef) -> VfsResult<bool> {
        let base = state.writer.base.as_ref().ok_or(CHANGED)?;
        Ok(self.inner.stat_target(guard).await?.is_some_and(|found| found.inode == base.inode()))
    }

    /// Replaces the old file by its changed version. Other hard links of the old file keep the old content.
    async fn publish_in_folder(&self, state: &State, durability: Durability, guard: &GuardRef) -> ReplaceResult {
        let base = state.writer.base.as_ref().ok_or(CHANGED)?;
        if !state.writer.is_changed {
            base.set_stat(state.wanted, guard).await?;
            self.inner.discard().await?;
            self.is_dropped.store(true, Ordering::Release);
            return Ok(Some(RemovedObject::unstored(base.size)));
        }
        // Sync first, to keep the time between the check and the rename short.
        self.inner.sync(guard).await?;
        let _locked = self.inner.lock_target(guard).await?;
        if !self.is_base_at_name(state, guard).await? {
            return Err(CHANGED);
        }
        sizes::replaced(
            self.inner.publish(durability, &(Arc::new(ReplaceBaseGuard(Arc::clone(guard))) as GuardRef)).await,
        )
    }
}

#[async_trait]
impl File for Upload {
    fn inode(&self) -> InodeName {
        self.inner.inode()
    }

    fn read_now(&self, _offset: u64, _len: usize, _out: &mut Vec<u8>) -> Option<VfsResult<usize>> {
        None
    }

    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        self.state.lock().await.writer.read(offset, len, guard).await
    }

    async fn write(&self, offset: u64, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        let mut state = self.state().await?;
        (state.is_over, state.wanted.times) = (true, None);
        state.writer.write(offset, &data, guard).await?;
        state.is_over = false;
        self.size.store(state.writer.size, Ordering::Release);
        Ok(())
    }

    async fn stat(&self, guard: &GuardRef) -> VfsResult<FileStat> {
        if self.is_version_in_folder
            && let Writer { is_changed: false, base: Some(base), .. } = &self.state.lock().await.writer
        {
            return base.stat(guard).await;
        }
        Ok(FileStat { size: self.size.load(Ordering::Acquire), ..self.inner.stat(guard).await? })
    }

    async fn set_stat(&self, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        let mut state = self.state().await?;
        if let Some(size) = wanted.size.filter(|size| *size != state.writer.size) {
            state.writer.resize(size, guard).await?;
            state.wanted.times = None;
            self.size.store(size, Ordering::Release);
        }
        self.inner.set_stat(SetStat { size: None, ..wanted }, guard).await?;
        let SetStat { mode, owner, times, .. } = state.wanted;
        let (mode, owner, times) = (wanted.mode.or(mode), wanted.owner.or(owner), wanted.times.or(times));
        state.wanted = SetStat { size: None, mode, owner, times };
        Ok(())
    }

    async fn sync(&self, guard: &GuardRef) -> VfsResult<()> {
        if self.is_dropped.load(Ordering::Acquire) { Ok(()) } else { self.inner.sync(guard).await }
    }
}

#[async_trait]
impl StagedUpload for Upload {
    fn target(&self) -> (InodeName, Vec<u8>) {
        self.inner.target()
    }

    fn name(&self) -> &str {
        self.inner.name()
    }

    async fn stat_target(&self, guard: &GuardRef) -> VfsResult<Option<FileStat>> {
        Ok(self.inner.stat_target(guard).await?.map(sizes::stat))
    }

    async fn is_root_replaced(&self, guard: &GuardRef) -> VfsResult<bool> {
        self.inner.is_root_replaced(guard).await
    }

    async fn retarget(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        if self.is_version_in_folder {
            return Err(VfsError::Unsupported("renaming this file before its CLOSE"));
        }
        self.inner.retarget(path, guard).await
    }

    async fn hide_as(&self, name: &str, guard: &GuardRef) -> VfsResult<()> {
        self.inner.hide_as(name, guard).await
    }

    async fn publish(&self, durability: Durability, guard: &GuardRef) -> ReplaceResult {
        let mut state = self.state().await?;
        state.is_over = true;
        self.finish(&mut state, guard).await?;
        if self.is_version_in_folder {
            return self.publish_in_folder(&state, durability, guard).await;
        }
        sizes::replaced(self.inner.publish(durability, guard).await)
    }

    fn keep_open(&self) {
        self.inner.keep_open()
    }

    async fn close_published(&self) {
        self.inner.close_published().await
    }

    async fn plan_review(&self, guard: &GuardRef) -> VfsResult<()> {
        self.inner.plan_review(guard).await
    }

    async fn begin_review(&self, guard: &GuardRef) -> VfsResult<Vec<u8>> {
        self.finish(&mut *self.state().await?, guard).await?;
        self.inner.begin_review(guard).await
    }

    async fn end_review(&self, verdict: Verdict, guard: &GuardRef) -> VfsResult<ReviewOutcome> {
        if !self.is_version_in_folder || !matches!(verdict, Verdict::Accepted) {
            return self.inner.end_review(verdict, guard).await;
        }

        // The end of the review publishes the hook's files, so it needs the check of a publication.
        let state = self.state().await?;
        let locked = self.inner.lock_target(guard).await;
        if locked.is_ok() && self.is_base_at_name(&state, guard).await.unwrap_or(false) {
            return self.inner.end_review(verdict, guard).await;
        }

        let outcome = self.inner.end_review(Verdict::Overtaken, guard).await?;
        if outcome.is_taken { Ok(outcome) } else { locked.and(Err(CHANGED)) }
    }

    fn is_published(&self) -> bool {
        self.is_dropped.load(Ordering::Acquire) || self.inner.is_published()
    }

    async fn remove_source(&self, guard: &GuardRef) -> ReplaceResult {
        sizes::replaced(self.inner.remove_source(guard).await)
    }

    async fn unstored_attributes(&self) -> Option<SetStat> {
        self.inner.unstored_attributes().await
    }

    async fn discard(&self) -> VfsResult<()> {
        let mut state = self.state.lock().await;
        state.is_over = true;
        state.writer.stop();
        self.inner.discard().await
    }
}
