//! Verifies passwords on blocking threads, with bounded concurrency. Unknown users cost the same as known ones.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_model::command::{PasswordOwner, UpgradePassword, is_argon2id};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::kind::{bcrypt, des_crypt};
use crate::password::{MAX_PASSWORD_BYTES, check_hash, hash_password, verify_password};
use crate::secret::Secret;

/// A password hash counts as large if computing it needs more memory than this. At most [`MAX_CONCURRENT_LARGE`] large
/// hashes are computed concurrently, whatever the worker count.
const LARGE_BYTES: u64 = 32 << 20;
const MAX_CONCURRENT_LARGE: usize = 2;

/// The limits of a [`Verifier`].
#[derive(Clone, Debug)]
pub struct VerifierConfig {
    /// The number of hashes computed concurrently.
    pub workers: usize,
    /// The number of logins that may wait for a worker. Further logins get [`Verdict::Busy`].
    pub queue: usize,
    /// How long a correct password is cached, as a keyed digest.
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

/// The result of a password verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Right,
    Wrong,
    /// The password was not checked, because too many logins are waiting.
    Busy,
}

type CacheKey = [u8; 32];

/// A password verifier with a bounded queue and a cache of recent successes. Share it in an `Arc`.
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
        Verifier {
            workers: Arc::new(Semaphore::new(config.workers.max(1))),
            large: Arc::new(Semaphore::new(MAX_CONCURRENT_LARGE)),
            waiting: AtomicUsize::new(0),
            dummy: crate::kind::argon2::random_hash().into(),
            secret: rand::random(),
            cache: Mutex::new(HashMap::new()),
            config,
        }
    }

    /// Verifies a user's password against the hash `stored`. `revision` is the Raft log index of the last change of the
    /// user's credentials, so a change invalidates cached successes.
    pub async fn verify(&self, user: &str, revision: u64, stored: &str, password: &Secret) -> Verdict {
        let possible = (1..=MAX_PASSWORD_BYTES).contains(&password.expose().len());
        let key = self.cache_key(user, revision, password);
        let is_known = || possible && self.is_cached(&key);
        if is_known() {
            return Verdict::Right;
        }
        let (hash, is_large) = self.hash_or_dummy(stored);
        let Some(permit) = self.acquire(self.config.queue, is_large).await else { return Verdict::Busy };
        // Check the cache again. A client's concurrent connections share one password, so those that waited need no
        // hash.
        if is_known() {
            return Verdict::Right;
        }
        match permit.run(verify_job(hash, password)).await {
            None => Verdict::Busy,
            Some(right) if right && possible => {
                self.remember(key);
                Verdict::Right
            }
            Some(_) => Verdict::Wrong,
        }
    }

    /// Refuses a login at the cost of a real verification, by computing `decoy` or a dummy hash. Use it for users that
    /// do not exist, may not log in or have no password.
    pub async fn refuse(&self, decoy: Option<&str>, password: &Secret) -> Verdict {
        let (hash, is_large) = self.hash_or_dummy(decoy.unwrap_or(&self.dummy));
        let Some(permit) = self.acquire(self.config.queue, is_large).await else { return Verdict::Busy };
        permit.run(verify_job(hash, password)).await.map_or(Verdict::Busy, |_| Verdict::Wrong)
    }

    /// Returns the Raft command that replaces the hash `stored` with an argon2id hash. `password` must already have
    /// matched `stored`.
    ///
    /// Returns `None` if the upgrade is needless or unsafe. Also returns `None` under load, which leaves the upgrade to
    /// a later login.
    pub async fn upgrade(&self, of: PasswordOwner, stored: &str, password: &Secret) -> Option<UpgradePassword> {
        // In these cases several passwords match the old hash, and this may not be the original. HMAC and bcrypt pad
        // with NUL.
        let typed = password.expose();
        let is_one_of_many =
            bcrypt::ignores_tail(stored, typed) || des_crypt::ignores_tail(stored, typed) || typed.contains(&0);
        if is_argon2id(stored) || is_one_of_many {
            return None;
        }
        let password = password.clone();
        let permit = self.acquire(self.config.queue / 2, false).await?;
        let now = permit.run(move || hash_password(password.expose())).await?.ok()?;
        Some(UpgradePassword::new(of, stored, now))
    }

    /// Returns the hash to verify a password against, and whether it needs more than [`LARGE_BYTES`] of memory. If
    /// `stored` is invalid, returns a dummy hash, so that the login takes as long as one with a wrong password.
    fn hash_or_dummy(&self, stored: &str) -> (Arc<str>, bool) {
        match check_hash(stored) {
            Ok(cost) => (stored.into(), cost.memory_bytes > LARGE_BYTES),
            Err(_) => (Arc::clone(&self.dummy), false),
        }
    }

    /// Waits for a permit to compute one hash. Returns `None` if the number of waiting logins has reached `queue`.
    async fn acquire(&self, queue: usize, is_large: bool) -> Option<HashPermit<'_>> {
        let place = QueueEntry::take(&self.waiting, queue + self.config.workers)?;
        let memory = if is_large { Some(Arc::clone(&self.large).acquire_owned().await.ok()?) } else { None };
        let worker = Arc::clone(&self.workers).acquire_owned().await.ok()?;
        Some(HashPermit { _place: place, permits: Arc::new((worker, memory)) })
    }

    /// Returns the key under which a correct password is cached: an HMAC-SHA-256 (RFC 2104) of the unambiguously
    /// encoded arguments, keyed by a secret of this process.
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
        let cache = self.cache.lock();
        cache.get(key).is_some_and(|verified| verified.elapsed() < self.config.cache_ttl)
    }

    fn remember(&self, key: CacheKey) {
        let mut cache = self.cache.lock();
        if cache.len() >= self.config.cache_entries {
            cache.retain(|_, verified| verified.elapsed() < self.config.cache_ttl);
        }
        if cache.len() < self.config.cache_entries {
            cache.insert(key, Instant::now());
        }
    }
}

/// Returns a closure that checks the password against the hash.
fn verify_job(hash: Arc<str>, password: &Secret) -> impl FnOnce() -> bool + use<> {
    let presented = Secret::new(&password.expose()[..password.expose().len().min(MAX_PASSWORD_BYTES)]);
    move || verify_password(&hash, presented.expose()) == Ok(true)
}

/// A permit to compute one hash.
struct HashPermit<'a> {
    _place: QueueEntry<'a>,
    /// The worker permit and, for a large hash, the memory permit.
    permits: Arc<(OwnedSemaphorePermit, Option<OwnedSemaphorePermit>)>,
}

impl HashPermit<'_> {
    /// Runs `compute` on a blocking thread. This permit stays taken until `compute` returns, even if the login is
    /// cancelled.
    async fn run<T: Send + 'static>(&self, compute: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let permits = Arc::clone(&self.permits);
        let work = tokio::task::spawn_blocking(move || {
            let _held = permits;
            compute()
        });
        work.await.ok()
    }
}

/// One login's place in the bounded queue for password verification. Dropping it frees the place.
struct QueueEntry<'a>(&'a AtomicUsize);

impl<'a> QueueEntry<'a> {
    fn take(waiting: &'a AtomicUsize, limit: usize) -> Option<Self> {
        if waiting.fetch_add(1, Ordering::AcqRel) >= limit {
            waiting.fetch_sub(1, Ordering::AcqRel);
            return None;
        }
        Some(QueueEntry(waiting))
    }
}

impl Drop for QueueEntry<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}
