//! Verifies passwords off the event loop, a bounded number at a time, at equal cost for users that do not exist.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use flotilla_model::command::{PasswordOwner, UpgradePassword, is_argon2id};
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::kind::bcrypt;
use crate::password::{MAX_PASSWORD_BYTES, check_hash, hash_password, verify_password};
use crate::secret::Secret;

/// Computations that take more memory than this run two at a time, however many workers there are.
const LARGE_BYTES: u64 = 32 << 20;
const LARGE_AT_ONCE: usize = 2;

/// Bounds of the verifier.
#[derive(Clone, Debug)]
pub struct VerifierConfig {
    /// Hashes computed at one time.
    pub workers: usize,
    /// Logins that may wait for a worker; more are told to try later.
    pub queue: usize,
    /// How long a right password is remembered, as a keyed digest.
    pub cache_ttl: Duration,
    pub cache_entries: usize,
}

impl Default for VerifierConfig {
    fn default() -> Self {
        VerifierConfig {
            workers: std::thread::available_parallelism().map_or(2, usize::from),
            queue: 64,
            cache_ttl: Duration::from_secs(60),
            cache_entries: 4096,
        }
    }
}

/// What became of a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Right,
    Wrong,
    /// Too many logins are being verified: nothing can be said.
    Busy,
}

type CacheKey = [u8; 32];

/// Cheap to share behind an `Arc`.
pub struct Verifier {
    config: VerifierConfig,
    workers: Arc<Semaphore>,
    large: Arc<Semaphore>,
    waiting: AtomicUsize,
    dummy: Arc<str>,
    secret: [u8; 64],
    cache: Mutex<HashMap<CacheKey, Instant>>,
}

impl Verifier {
    pub fn new(config: VerifierConfig) -> Self {
        let nobody: [u8; 16] = rand::random();
        let dummy = hash_password(&nobody).expect("sixteen bytes can be hashed");
        Verifier {
            workers: Arc::new(Semaphore::new(config.workers.max(1))),
            large: Arc::new(Semaphore::new(LARGE_AT_ONCE)),
            waiting: AtomicUsize::new(0),
            dummy: dummy.into(),
            secret: rand::random(),
            cache: Mutex::new(HashMap::new()),
            config,
        }
    }

    /// Verifies a user's password. `revision` is the index of the last change of the credentials.
    pub async fn verify(&self, user: &str, revision: u64, stored: &str, password: &Secret) -> Verdict {
        let possible = (1..=MAX_PASSWORD_BYTES).contains(&password.expose().len());
        let key = self.cache_key(user, revision, password);
        if possible && self.is_cached(&key) {
            return Verdict::Right;
        }
        match self.opens(stored, password).await {
            None => Verdict::Busy,
            Some(right) if right && possible => {
                self.remember(key);
                Verdict::Right
            }
            Some(_) => Verdict::Wrong,
        }
    }

    /// For users that do not exist, may not log in or have no password: computes `decoy`, or a hash of nobody's password, and throws the
    /// result away.
    pub async fn refuse(&self, decoy: Option<&str>, password: &Secret) -> Verdict {
        self.opens(decoy.unwrap_or(&self.dummy), password).await.map_or(Verdict::Busy, |_| Verdict::Wrong)
    }

    /// The command that puts argon2id in the place of a hash that this password has just opened. `None`: there is no need, or logins are
    /// waiting and a later one will do it.
    pub async fn upgrade(&self, of: PasswordOwner, stored: &str, password: &Secret) -> Option<UpgradePassword> {
        // Then other passwords open the old hash too, and the one that was set may be among them. HMAC and bcrypt pad with NUL.
        let is_one_of_many = bcrypt::ignores_tail(stored, password.expose()) || password.expose().contains(&0);
        if is_argon2id(stored) || is_one_of_many {
            return None;
        }
        let password = password.clone();
        let now = self.work(self.config.queue / 2, false, move || hash_password(password.expose())).await?.ok()?;
        Some(UpgradePassword::new(of, stored, now))
    }

    /// `None`: the queue is full.
    async fn opens(&self, stored: &str, password: &Secret) -> Option<bool> {
        let cost = check_hash(stored);
        // A stored hash that cannot be used costs as much as a wrong password.
        let hash = if cost.is_ok() { stored.into() } else { Arc::clone(&self.dummy) };
        let presented = Secret::new(&password.expose()[..password.expose().len().min(MAX_PASSWORD_BYTES)]);
        let is_large = cost.is_ok_and(|cost| cost.memory_bytes > LARGE_BYTES);
        self.work(self.config.queue, is_large, move || verify_password(&hash, presented.expose()) == Ok(true)).await
    }

    /// Runs on a worker, unless `queue` others are waiting for one.
    async fn work<T: Send + 'static>(
        &self,
        queue: usize,
        is_large: bool,
        compute: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let _place = Place::take(&self.waiting, queue + self.config.workers)?;
        let memory = if is_large { Some(Arc::clone(&self.large).acquire_owned().await.ok()?) } else { None };
        let worker = Arc::clone(&self.workers).acquire_owned().await.ok()?;
        let work = tokio::task::spawn_blocking(move || {
            let _held = (memory, worker);
            compute()
        });
        work.await.ok()
    }

    /// HMAC-SHA-256 under a secret of this process (RFC 2104), over the fields with their lengths.
    fn cache_key(&self, user: &str, revision: u64, password: &Secret) -> CacheKey {
        let pad = |byte: u8| self.secret.map(|b| b ^ byte);
        let mut inner = Sha256::new_with_prefix(pad(0x36));
        inner.update((user.len() as u64).to_be_bytes());
        inner.update(user.as_bytes());
        inner.update(revision.to_be_bytes());
        inner.update(password.expose());
        Sha256::new_with_prefix(pad(0x5c)).chain_update(inner.finalize()).finalize().into()
    }

    fn is_cached(&self, key: &CacheKey) -> bool {
        let cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        cache.get(key).is_some_and(|verified| verified.elapsed() < self.config.cache_ttl)
    }

    fn remember(&self, key: CacheKey) {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= self.config.cache_entries {
            cache.retain(|_, verified| verified.elapsed() < self.config.cache_ttl);
        }
        if cache.len() < self.config.cache_entries {
            cache.insert(key, Instant::now());
        }
    }
}

/// A place in the bounded queue.
struct Place<'a>(&'a AtomicUsize);

impl<'a> Place<'a> {
    fn take(waiting: &'a AtomicUsize, most: usize) -> Option<Self> {
        if waiting.fetch_add(1, Ordering::AcqRel) >= most {
            waiting.fetch_sub(1, Ordering::AcqRel);
            return None;
        }
        Some(Place(waiting))
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}
