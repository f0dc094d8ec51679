//! A cache of the own stores of users, groups and folders. Each is opened at its first use, and evicted when idle.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{LogIndex, Root, SealedSecret, State, StorageName, User, Username};
use flotilla_vfs::{Storage, VfsResult};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::storages::StorageState;

/// The idle time after which a user's storage is evicted from the cache.
///
/// A usage scan needs the cached credentials after the last session has ended. So this exceeds the time that a scan
/// waits for Swift's listings to catch up.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Opens per-user storages.
pub trait UserStorageFactory: Send + Sync + std::fmt::Debug {
    /// Opens the storage that a user's sealed secret describes. It sends no request yet.
    fn open(&self, filesystem: &SealedSecret) -> VfsResult<Arc<dyn Storage>>;
}

struct CachedStorage {
    state: Arc<StorageState>,
    /// The revision of the storage's secret, or `None` if the storage came from an external login.
    revision: Option<LogIndex>,
    used: Instant,
}

pub(crate) struct UserStorageCache {
    pub factory: Option<Arc<dyn UserStorageFactory>>,
    /// The storages by the name of their secret, so all members of a group share one.
    open: Mutex<HashMap<String, CachedStorage>>,
}

impl UserStorageCache {
    pub fn new(factory: Option<Arc<dyn UserStorageFactory>>) -> Self {
        UserStorageCache { factory, open: Mutex::default() }
    }

    /// Caches the storage of a user's home.
    pub fn insert(&self, username: &Username, storage: Arc<dyn Storage>, revision: Option<LogIndex>) {
        self.put(SealedSecret::name_for(username), storage, revision);
    }

    fn put(&self, key: String, storage: Arc<dyn Storage>, revision: Option<LogIndex>) {
        let Ok(name) = StorageName::parse(storage.name()) else { return };
        let state = StorageState::unmarked(storage, name, revision.is_some());
        self.open.lock().insert(key, CachedStorage { state, revision, used: Instant::now() });
    }

    fn get(&self, key: &str, root: &Root) -> Option<Arc<StorageState>> {
        let mut open = self.open.lock();
        let opened = open.get_mut(key).filter(|opened| opened.state.storage.name() == root.storage.as_str())?;
        opened.used = Instant::now();
        Some(Arc::clone(&opened.state))
    }

    /// Returns the storage of `root`, if that is the user's home and this node has the user's keys for it.
    pub fn of_home(&self, state: &State, user: &User, root: &Root) -> VfsResult<Option<Arc<StorageState>>> {
        match state.home_secret(user) {
            _ if user.home != *root => Ok(None),
            Some(secret) => self.sealed(secret, root),
            None => Ok(self.get(&SealedSecret::name_for(&user.username), root)),
        }
    }

    /// Returns the storage that `secret` describes, if it holds `root`.
    pub fn sealed(&self, secret: &SealedSecret, root: &Root) -> VfsResult<Option<Arc<StorageState>>> {
        let revision = Some(secret.revision);
        let is_open = self.open.lock().get(&secret.name).is_some_and(|opened| opened.revision == revision);
        if let Some(factory) = self.factory.as_ref().filter(|_| !is_open) {
            self.put(secret.name.clone(), factory.open(secret)?, revision);
        }
        Ok(self.get(&secret.name, root))
    }

    /// Evicts idle storages periodically. Never returns.
    pub async fn forget_unused(&self) {
        loop {
            tokio::time::sleep(IDLE_TIMEOUT / 30).await;
            self.open.lock().retain(|_, opened| {
                if Arc::strong_count(&opened.state) > 1 || Arc::strong_count(&opened.state.storage) > 1 {
                    opened.used = Instant::now();
                }
                opened.used.elapsed() < IDLE_TIMEOUT
            });
        }
    }
}
