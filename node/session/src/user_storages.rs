//! A cache of per-user storages. A node opens each at its first use, and evicts it when it is idle.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_model::{LogIndex, Root, SealedSecret, State, User, UserSpec, Username};
use flotilla_vfs::{Storage, VfsResult, sample};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The idle time after which a user's storage is evicted from the cache.
///
/// A usage scan needs the cached credentials after the last session has ended. So this exceeds the time that a scan
/// waits for Swift's listings to catch up.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Opens per-user storages, and verifies passwords with a store's own authentication service.
#[async_trait]
pub trait UserStorageFactory: Send + Sync + std::fmt::Debug {
    /// Opens the storage that a user's sealed secret describes. It sends no request yet.
    fn open(&self, filesystem: &SealedSecret) -> VfsResult<Arc<dyn Storage>>;
    /// Returns whether the object store's authentication service verifies the password of the user with this home.
    /// `home` is `None` for a username that the cluster does not know.
    fn checks_password(&self, home: Option<&Root>) -> bool;
    /// Logs in to the store's service. Returns `None` if it rejects the password, and an error if it does not answer.
    async fn log_in(&self, username: &str, password: &str) -> Result<Option<ExternalUser>, LoginUnavailable>;
}

/// An external login could not be decided. The password may be right, so this is not a refusal.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct LoginUnavailable(String);

impl From<String> for LoginUnavailable {
    fn from(reason: String) -> Self {
        LoginUnavailable(reason)
    }
}

/// A user whom a store's own service has authenticated.
pub struct ExternalUser {
    pub username: Username,
    /// The user record to create in the cluster at this user's first login.
    pub spec: UserSpec,
    pub storage: Arc<dyn Storage>,
}

struct CachedStorage {
    storage: Arc<dyn Storage>,
    /// The revision of the storage's secret, or `None` if the storage came from an external login.
    revision: Option<LogIndex>,
    used: Instant,
    /// Whether the passphrase, or its absence, was checked against the stored files.
    is_checked: bool,
}

pub(crate) struct UserStorageCache {
    pub factory: Option<Arc<dyn UserStorageFactory>>,
    open: Mutex<HashMap<Username, CachedStorage>>,
}

impl UserStorageCache {
    pub fn new(factory: Option<Arc<dyn UserStorageFactory>>) -> Self {
        UserStorageCache { factory, open: Mutex::default() }
    }

    pub fn insert(&self, username: &Username, storage: Arc<dyn Storage>, revision: Option<LogIndex>) {
        self.open.lock().insert(
            username.clone(),
            CachedStorage { storage, revision, used: Instant::now(), is_checked: revision.is_none() },
        );
    }

    /// Returns the storage of the user's home, or `None` if this node lacks the user's keys for it.
    pub fn of(&self, state: &State, user: &User) -> VfsResult<Option<Arc<dyn Storage>>> {
        let secret = state.filesystem(&user.username);
        let revision = secret.map(|secret| secret.revision);
        let is_open = self.open.lock().get(&user.username).is_some_and(|opened| opened.revision == revision);
        if let Some((factory, secret)) = self.factory.as_ref().zip(secret).filter(|_| !is_open) {
            self.insert(&user.username, factory.open(secret)?, revision);
        }
        let mut open = self.open.lock();
        let opened = open.get_mut(&user.username).filter(|opened| opened.storage.name() == user.home.storage.as_str());
        Ok(opened.map(|opened| {
            opened.used = Instant::now();
            Arc::clone(&opened.storage)
        }))
    }

    /// Checks that the passphrase of a per-user storage fits the stored files, at the first login after the storage was
    /// opened. Storages in the node's configuration are checked through their marker file instead.
    pub async fn check_passphrase(
        &self,
        username: &Username,
        storage: &Arc<dyn Storage>,
        root: &dyn flotilla_vfs::Root,
    ) -> VfsResult<()> {
        let is_due = |opened: &CachedStorage| !opened.is_checked && Arc::ptr_eq(&opened.storage, storage);
        if self.open.lock().get(username).is_some_and(is_due) {
            sample::check_passphrase(root).await?;
            self.open
                .lock()
                .get_mut(username)
                .filter(|opened| is_due(opened))
                .into_iter()
                .for_each(|opened| opened.is_checked = true);
        }
        Ok(())
    }

    /// Evicts idle storages periodically. Never returns.
    pub async fn forget_unused(&self) {
        loop {
            tokio::time::sleep(IDLE_TIMEOUT / 30).await;
            self.open.lock().retain(|_, opened| {
                if Arc::strong_count(&opened.storage) > 1 {
                    opened.used = Instant::now();
                }
                opened.used.elapsed() < IDLE_TIMEOUT
            });
        }
    }
}
