//! Implements the storage traits on top of any [`Store`].

mod begin;
mod fence;
mod home;
mod listing;
mod publish;
mod reader;
mod remove;
mod rights;
mod root;
mod staged;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_vfs::*;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::http::unknown_outcome;
use crate::memory::MemoryBudget;
use crate::store::Store;
pub use home::Options;
use home::{ObjectRoot, Shared};
pub(crate) use remove::RemovedObject;

/// How long the marker object, which identifies the storage, is cached. Without the cache, the node would send a billed
/// request for it every 1.5 s.
const MARKER_CACHE_TTL: Duration = Duration::from_secs(30);

/// How often the marker object, which identifies the storage, is rewritten. It thus never gets a day old, and no
/// lifecycle rule of the bucket expires it.
const MARKER_RENEWAL_INTERVAL: Duration = Duration::from_secs(6 * 3_600);

/// A [`Storage`] in an object store.
pub struct ObjectStorage {
    name: String,
    shared: Arc<Shared>,
    marker: Mutex<Option<(Instant, Marker)>>,
    marker_renewed: Mutex<Instant>,
}

impl ObjectStorage {
    /// Creates the storage without sending any request.
    pub fn new(name: &str, store: Box<dyn Store>, options: Options, memory: Arc<MemoryBudget>) -> Arc<Self> {
        let shared = Arc::new(Shared {
            store,
            options,
            memory,
            unconditional_since: Mutex::default(),
            writable: Mutex::default(),
            refused_sizes: Mutex::default(),
        });
        Arc::new(ObjectStorage {
            name: name.to_owned(),
            shared,
            marker: Mutex::default(),
            marker_renewed: Instant::now().into(),
        })
    }

    async fn home(&self, path: &str, account: u64) -> VfsResult<ObjectRoot> {
        ObjectRoot::new(Arc::clone(&self.shared), path, path, account).await
    }

    fn is_renewal_due(&self) -> bool {
        let mut renewed = self.marker_renewed.lock();
        (renewed.elapsed() > MARKER_RENEWAL_INTERVAL).then(|| *renewed = Instant::now()).is_some()
    }

    async fn marker_key(&self) -> VfsResult<String> {
        Ok(self.home("", 0).await?.internal + "marker")
    }
}

#[async_trait]
impl Storage for ObjectStorage {
    fn name(&self) -> &str {
        &self.name
    }

    fn capability(&self) -> &Capability {
        &Capability::NONE
    }

    fn max_lag(&self) -> Duration {
        self.shared.options.max_lag.unwrap_or(self.shared.store.capabilities().max_lag)
    }

    async fn location_of(&self, path: &str) -> PathBuf {
        PathBuf::from_iter([&self.shared.store.location(), &self.shared.options.prefix, path])
    }

    async fn read_marker(&self) -> VfsResult<Option<Marker>> {
        let kept = || self.marker.lock();
        if let Some((_, marker)) = kept().as_ref().filter(|(read, _)| read.elapsed() < MARKER_CACHE_TTL) {
            return Ok(Some(marker.clone()));
        }
        let loaded = async { self.shared.store.load(&self.marker_key().await?, &NoGuard::shared()).await };
        let text = match loaded.await {
            Ok(Some(text)) => text,
            Ok(None) => return Ok(None),
            // The store is not known to be a wrong one, so running uploads may wait for it.
            Err(VfsError::StorageRefused(why)) => return Err(unknown_outcome(why)),
            Err(error) => return Err(error),
        };
        let marker: Marker = serde_json::from_slice(&text).map_err(|_| VfsError::Invalid("it is damaged"))?;
        *kept() = Some((Instant::now(), marker.clone()));
        if self.is_renewal_due() {
            // Ignore a failure, so that read-only credentials still work.
            let _ = self.shared.store.save(&self.marker_key().await?, text, &NoGuard::shared()).await;
        }
        Ok(Some(marker))
    }

    async fn check_bucket(&self) -> VfsResult<()> {
        self.shared.store.check_bucket(&self.shared.options.prefix, &NoGuard::shared()).await
    }

    async fn write_marker(&self, marker: &Marker) -> VfsResult<()> {
        let (store, guard) = (&self.shared.store, &NoGuard::shared());
        if self.read_marker().await?.is_some() {
            return Err(VfsError::Exists);
        }
        store.save_new(&self.marker_key().await?, serde_json::json!(marker).to_string().into(), guard).await
    }

    fn is_mounted(&self) -> bool {
        false
    }

    async fn check_uploads(&self, is_suspect: bool) -> VfsResult<()> {
        if !is_suspect {
            return Ok(());
        }
        self.home("", 0).await?.try_upload(&NoGuard::shared()).await
    }

    async fn missing_right(&self, path: &str) -> VfsResult<Option<String>> {
        self.home(path, 0).await?.missing_right(&NoGuard::shared()).await
    }

    async fn open_root_as(&self, path: &str, account: u64, owner: Owner) -> VfsResult<Arc<dyn Root>> {
        self.open_subpath(path, path, account, owner).await
    }

    async fn open_subpath(&self, top: &str, path: &str, account: u64, _owner: Owner) -> VfsResult<Arc<dyn Root>> {
        let home = ObjectRoot::new(Arc::clone(&self.shared), top, path, account).await?;
        let guard = &NoGuard::shared();
        // This request makes wrong credentials or a missing bucket fail the login.
        if home.peek(&home.prefix, 1, guard).await?.is_empty() {
            home.store.prepare(&home.prefix, guard).await?;
        }
        Ok(Arc::new(home))
    }

    async fn is_root_used(&self, path: &str) -> VfsResult<bool> {
        let home = self.home(path, 0).await?;
        Ok(!home.peek(&home.prefix, 1, &NoGuard::shared()).await?.is_empty())
    }

    async fn fence(&self, path: &str, account: u64, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        self.home(path, account).await?.fence(epoch, guard).await
    }

    async fn sweep(&self, path: &str, account: u64, is_over: EpochEndedFn, guard: &GuardRef) -> VfsResult<Vec<u64>> {
        let staged = self.home(path, account).await?.staged_keys(guard).await?;
        Ok(staged.into_keys().filter(|epoch| is_over(*epoch)).collect())
    }

    async fn forget(&self, _account: u64, _guard: &GuardRef) -> VfsResult<()> {
        Ok(())
    }

    async fn remove_leftovers(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<()> {
        self.home(path, account).await?.remove_leftovers(self.max_lag(), guard).await
    }

    async fn scan(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<Usage> {
        self.home(path, account).await?.count(guard).await
    }

    async fn scan_in_use(&self, path: &str, account: u64, guard: &GuardRef) -> VfsResult<UsageInUse> {
        Ok(UsageInUse { all: self.home(path, account).await?.count(guard).await?, staged: Usage::default() })
    }
}
