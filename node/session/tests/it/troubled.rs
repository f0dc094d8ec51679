//! A wrapper around a real local storage that injects failures and delays.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::*;
use tokio::sync::{Notify, Semaphore};

#[derive(Default)]
pub struct Troubles {
    /// Makes only the next sync fail, as the kernel does when it reports lost pages.
    pub lose_pages: AtomicBool,
    /// Makes a request fail when it changes a file's owner. Attributes that are applied before the owner, such as the
    /// size, still change.
    pub keep_owners: AtomicBool,
    /// Refuses new drafts, as a folder does that the service cannot write.
    pub deny_drafts: AtomicBool,
    /// Overrides the capabilities that the storage reports.
    pub capability: OnceLock<Capability>,
    hold: Mutex<Option<Arc<Semaphore>>>,
    publishing: Notify,
    idle_scans: OnceLock<Semaphore>,
    /// Another node's action, run directly before the next change of a file's size.
    rival: Mutex<Option<Act>>,
    /// A callback that simulates another node. It runs directly after the next read of the storage's marker file.
    pub behind_marker: Mutex<Option<Act>>,
}

type Act = Box<dyn FnOnce() + Send>;

impl Troubles {
    /// Makes each upload wait for a permit of the returned semaphore before it gets its final name.
    pub fn hold_publications(&self) -> Arc<Semaphore> {
        let hold = Arc::new(Semaphore::new(0));
        *self.hold.lock().unwrap() = Some(Arc::clone(&hold));
        hold
    }

    /// Makes each scan of an idle account wait for a permit of the returned semaphore before it counts.
    pub fn hold_idle_scans(&self) -> &Semaphore {
        self.idle_scans.get_or_init(|| Semaphore::new(0))
    }

    pub fn before_the_next_size(&self, act: impl FnOnce() + Send + 'static) {
        *self.rival.lock().unwrap() = Some(Box::new(act));
    }

    /// Waits until an upload is blocked by [`Self::hold_publications`].
    pub async fn publishing(&self) {
        self.publishing.notified().await;
    }
}

pub struct Troubled<T: ?Sized> {
    inner: Arc<T>,
    troubles: Arc<Troubles>,
}

impl<T: ?Sized> Troubled<T> {
    pub fn new(inner: Arc<T>, troubles: &Arc<Troubles>) -> Arc<Self> {
        Arc::new(Troubled { inner, troubles: Arc::clone(troubles) })
    }
}

#[async_trait]
impl Storage for Troubled<dyn Storage> {
    fn name(&self) -> &str {
        self.inner.name()
    }
    fn capability(&self) -> &Capability {
        self.troubles.capability.get().unwrap_or_else(|| self.inner.capability())
    }
    async fn read_marker(&self) -> VfsResult<Option<Marker>> {
        let marker = self.inner.read_marker().await;
        if let Some(act) = self.troubles.behind_marker.lock().unwrap().take() {
            act();
        }
        marker
    }
    async fn write_marker(&self, marker: &Marker) -> VfsResult<()> {
        self.inner.write_marker(marker).await
    }
    async fn open_root_as(&self, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>> {
        let root = self.inner.open_root_as(path, account, owner).await?;
        Ok(Troubled::new(root, &self.troubles))
    }
    async fn open_subpath(&self, top: &str, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>> {
        Ok(Troubled::new(self.inner.open_subpath(top, path, account, owner).await?, &self.troubles))
    }
    async fn is_root_used(&self, path: &str) -> VfsResult<bool> {
        self.inner.is_root_used(path).await
    }
    async fn fence(&self, path: &str, account: u64, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        self.inner.fence(path, account, epoch, guard).await
    }
    async fn sweep(&self, path: &str, account: u64, is_over: EpochEndedFn, guard: &GuardRef) -> VfsResult<Vec<u64>> {
        self.inner.sweep(path, account, is_over, guard).await
    }
    async fn forget(&self, account: u64, guard: &GuardRef) -> VfsResult<()> {
        self.inner.forget(account, guard).await
    }
    async fn scan(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<Usage> {
        if let Some(permits) = self.troubles.idle_scans.get() {
            permits.acquire().await.unwrap().forget();
        }
        self.inner.scan(path, account, guard).await
    }
    async fn scan_in_use(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<UsageInUse> {
        self.inner.scan_in_use(path, account, guard).await
    }
}

type MaybeCaught = Option<Box<dyn CapturedFile>>;

#[async_trait]
impl Root for Troubled<dyn Root> {
    async fn stat(&self, path: &[u8], follow: bool, guard: &GuardRef) -> VfsResult<FileStat> {
        self.inner.stat(path, follow, guard).await
    }
    async fn set_stat(&self, path: &[u8], wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        self.inner.set_stat(path, wanted, guard).await
    }
    async fn open_dir(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Box<dyn Dir>> {
        self.inner.open_dir(path, guard).await
    }
    async fn make_dir(&self, path: &[u8], mode: u32, durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        self.inner.make_dir(path, mode, durability, guard).await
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
    async fn open(&self, path: &[u8], how: OpenHow, guard: &GuardRef) -> VfsResult<Arc<dyn File>> {
        Ok(Troubled::new(self.inner.open(path, how, guard).await?, &self.troubles))
    }
    async fn stage(&self, path: &[u8], mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<dyn StagedUpload>> {
        if self.troubles.deny_drafts.load(Ordering::Relaxed) {
            return Err(VfsError::Denied);
        }
        Ok(Troubled::new(self.inner.stage(path, mode, epoch, guard).await?, &self.troubles))
    }
    async fn remove(
        &self,
        path: &[u8],
        epoch: u64,
        how: Durability,
        guard: &GuardRef,
    ) -> VfsResult<Box<dyn CapturedFile>> {
        self.inner.remove(path, epoch, how, guard).await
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
        durability: Durability,
        guard: &GuardRef,
    ) -> VfsResult<MaybeCaught> {
        self.inner.rename_over(from, to, epoch, durability, guard).await
    }
    async fn hard_link(&self, from: &[u8], to: &[u8], durability: Durability, guard: &GuardRef) -> VfsResult<()> {
        self.inner.hard_link(from, to, durability, guard).await
    }
    async fn space(&self, guard: &GuardRef) -> VfsResult<Space> {
        self.inner.space(guard).await
    }
}

#[async_trait]
impl<T: File + ?Sized> File for Troubled<T> {
    fn inode(&self) -> InodeName {
        self.inner.inode()
    }
    fn real_path(&self) -> Option<&[u8]> {
        self.inner.real_path()
    }
    fn read_now(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> Option<VfsResult<usize>> {
        self.inner.read_now(offset, len, out)
    }
    async fn read(&self, offset: u64, len: usize, guard: &GuardRef) -> VfsResult<Bytes> {
        self.inner.read(offset, len, guard).await
    }
    async fn write(&self, offset: u64, data: Bytes, guard: &GuardRef) -> VfsResult<()> {
        self.inner.write(offset, data, guard).await
    }
    async fn stat(&self, guard: &GuardRef) -> VfsResult<FileStat> {
        self.inner.stat(guard).await
    }
    async fn set_stat(&self, wanted: SetStat, guard: &GuardRef) -> VfsResult<()> {
        let rival = wanted.size.and_then(|_| self.troubles.rival.lock().unwrap().take());
        if let Some(act) = rival {
            act();
        }
        if wanted.owner.is_none() || !self.troubles.keep_owners.load(Ordering::Relaxed) {
            return self.inner.set_stat(wanted, guard).await;
        }
        self.inner.set_stat(SetStat { size: wanted.size, ..SetStat::default() }, guard).await?;
        Err(VfsError::Denied)
    }
    async fn sync(&self, guard: &GuardRef) -> VfsResult<()> {
        if self.troubles.lose_pages.swap(false, Ordering::Relaxed) {
            return Err(VfsError::Io(std::io::Error::other("pages were lost")));
        }
        self.inner.sync(guard).await
    }
}

#[async_trait]
impl StagedUpload for Troubled<dyn StagedUpload> {
    fn name(&self) -> &str {
        self.inner.name()
    }
    async fn stat_target(&self, guard: &GuardRef) -> VfsResult<Option<FileStat>> {
        self.inner.stat_target(guard).await
    }
    fn target(&self) -> (InodeName, Vec<u8>) {
        self.inner.target()
    }
    async fn retarget(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        self.inner.retarget(path, guard).await
    }
    async fn publish(&self, durability: Durability, guard: &GuardRef) -> VfsResult<MaybeCaught> {
        let hold = self.troubles.hold.lock().unwrap().clone();
        if let Some(hold) = hold {
            self.troubles.publishing.notify_one();
            let _permit = hold.acquire().await.unwrap();
        }
        self.inner.publish(durability, guard).await
    }
    fn is_published(&self) -> bool {
        self.inner.is_published()
    }
    async fn discard(&self) -> VfsResult<()> {
        self.inner.discard().await
    }
}
