//! A layer that encrypts file content on any storage (protocol section 14). Its callers see only plaintext sizes.

mod format;
mod reader;
mod root;
mod runs;
mod sizes;
mod staged;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_vfs::*;

use crate::memory::MemoryBudget;
pub use format::Passphrase;
use root::EncryptedRoot;

/// A [`Storage`] that encrypts the files of an inner storage.
#[derive(Clone)]
pub struct EncryptedStorage {
    inner: Arc<dyn Storage>,
    passphrase: Passphrase,
    memory: Arc<MemoryBudget>,
}

impl EncryptedStorage {
    /// Opens the inner storage with the callback `open`, and wraps that storage in the encryption layer if there is a
    /// passphrase.
    pub fn open(
        passphrase: Option<Passphrase>,
        memory: &Arc<MemoryBudget>,
        open: impl FnOnce(CountedSize) -> Arc<dyn Storage>,
    ) -> Arc<dyn Storage> {
        let Some(passphrase) = passphrase else { return open(CountedSize::default()) };
        Arc::new(EncryptedStorage {
            inner: open(CountedSize(format::content_size)),
            passphrase,
            memory: Arc::clone(memory),
        })
    }
}

#[async_trait]
impl Storage for EncryptedStorage {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn has_versions(&self) -> bool {
        true
    }

    fn capability(&self) -> &Capability {
        self.inner.capability()
    }

    fn reopen(&self) -> Option<Arc<dyn Storage>> {
        Some(Arc::new(EncryptedStorage { inner: self.inner.reopen()?, ..self.clone() }))
    }

    fn max_lag(&self) -> Duration {
        self.inner.max_lag()
    }

    async fn location_of(&self, path: &str) -> PathBuf {
        self.inner.location_of(path).await
    }

    /// Reads the marker that identifies the storage, and fails unless it was written with this node's passphrase. Nodes
    /// with different passphrases could not read each other's files.
    async fn read_marker(&self) -> VfsResult<Option<Marker>> {
        let Some(marker) = self.inner.read_marker().await? else { return Ok(None) };
        let why = match marker.storage_id.split_once(Marker::ENCRYPTED) {
            Some((id, proof)) if proof == self.passphrase.proof(id) => {
                return Ok(Some(Marker { storage_id: id.to_owned(), ..marker }));
            }
            Some(_) => "its files are encrypted with another passphrase than this node's",
            None => "its files are not encrypted: take passphrase_file away, and move the users to a new storage",
        };
        Err(VfsError::StorageRefused(why.into()))
    }

    async fn check_bucket(&self) -> VfsResult<()> {
        self.inner.check_bucket().await
    }

    async fn write_marker(&self, marker: &Marker) -> VfsResult<()> {
        let storage_id = [&marker.storage_id, Marker::ENCRYPTED, &self.passphrase.proof(&marker.storage_id)].concat();
        self.inner.write_marker(&Marker { storage_id, ..marker.clone() }).await
    }

    fn is_mounted(&self) -> bool {
        self.inner.is_mounted()
    }

    async fn check_uploads(&self, is_suspect: bool) -> VfsResult<()> {
        self.inner.check_uploads(is_suspect).await
    }

    async fn copy_id(&self) -> VfsResult<Option<u64>> {
        self.inner.copy_id().await
    }

    async fn missing_right(&self, path: &str) -> VfsResult<Option<String>> {
        self.inner.missing_right(path).await
    }

    async fn open_root_as(&self, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>> {
        self.open_subpath(path, path, account, owner).await
    }

    async fn open_subpath(&self, top: &str, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>> {
        let inner = self.inner.open_subpath(top, path, account, owner).await?;
        Ok(Arc::new(EncryptedRoot { inner, passphrase: self.passphrase.clone(), memory: Arc::clone(&self.memory) }))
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

    async fn sweep_hidden_copies(&self, account: u64, is_needed: IsNeededFn, guard: &GuardRef) -> VfsResult<()> {
        self.inner.sweep_hidden_copies(account, is_needed, guard).await
    }

    async fn forget(&self, account: u64, guard: &GuardRef) -> VfsResult<()> {
        self.inner.forget(account, guard).await
    }

    async fn remove_leftovers(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<()> {
        self.inner.remove_leftovers(path, account, guard).await
    }

    async fn scan(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<Usage> {
        self.inner.scan(path, account, guard).await
    }

    async fn scan_in_use(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<UsageInUse> {
        self.inner.scan_in_use(path, account, guard).await
    }
}
