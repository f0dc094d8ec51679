//! Runs each system call either directly on an async worker thread ("inline") or on tokio's blocking pool.
//!
//! Short calls to a local file system run inline, because a round trip to the pool costs more than most calls. Calls to
//! a remote file system use the pool. So do calls that are known to wait for a disk: syncs, uncached reads, truncation
//! and the first batch of a listing.
//!
//! An inline call can still block on an uncached name or inode, or while the kernel throttles writers. So at most half
//! of the runtime's workers run inline calls. After a slow inline call, the storage uses only the pool for a while.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use super::blocking_pool::BlockingPool;
use super::fs_kind::FsKind;

/// A system call on an async worker thread that takes longer than this indicates a busy file system.
const SLOW: Duration = Duration::from_millis(5);
/// How long all of a storage's system calls go to the blocking pool after one was slow on an async worker thread.
/// It is a multiple of that call's time, because on a busy machine most slow calls were merely preempted.
const COOLDOWN_FACTOR: u32 = 20;
const MAX_COOLDOWN: Duration = Duration::from_secs(1);

/// The number of file system calls now running directly on async worker threads. It covers all storages, because they
/// share those threads.
static INLINE_CALLS: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// Runs one storage's system calls, inline or on its [`BlockingPool`].
pub(super) struct InlineIo {
    /// The limit on concurrent inline calls across all storages. It is at most half of the runtime's workers, so that a
    /// hung disk leaves the rest free.
    max_inline: usize,
    inline_calls: Arc<AtomicUsize>,
    opened: Instant,
    /// The time until which all calls go to the blocking pool because one was slow, in milliseconds after `opened`.
    cooldown_until: AtomicU64,
    is_remote: bool,
    pool: BlockingPool,
}

/// A permit to run one file system call directly on an async worker thread.
struct InlinePermit<'a>(&'a InlineIo);

impl InlineIo {
    /// Creates the `InlineIo` for a storage on this kind of file system. Call it within the tokio runtime that will use
    /// the storage.
    pub fn of(fs_kind: FsKind) -> Self {
        let workers = tokio::runtime::Handle::try_current().map_or(0, |runtime| runtime.metrics().num_workers());
        let is_remote = fs_kind.is_remote();
        Self { is_remote, ..Self::with_max_inline(if is_remote { 0 } else { workers / 2 }, INLINE_CALLS.clone()) }
    }

    fn with_max_inline(max_inline: usize, inline_calls: Arc<AtomicUsize>) -> Self {
        let (opened, cooldown_until) = (Instant::now(), AtomicU64::new(0));
        Self { max_inline, inline_calls, opened, cooldown_until, is_remote: false, pool: BlockingPool::new() }
    }

    /// Runs short file system work on the calling thread if a permit is available, or else on the blocking pool.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        match self.enter() {
            Some(permit) => permit.run(work),
            None => self.run_blocking(work).await,
        }
    }

    /// Runs `work` on one of this storage's blocking threads. Use this for system calls that are expected to block.
    pub async fn run_blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        self.pool.run(work).await
    }

    /// Runs optional work on a blocking thread. Drops the work instead if other requests may need the thread.
    pub async fn run_unless_busy(&self, work: impl FnOnce() + Send + 'static) {
        if !self.pool.is_busy() {
            self.pool.run(work).await;
        }
    }

    /// Drops a value that holds a file descriptor. On a remote file system the drop runs on a blocking thread, because
    /// closing the file may block.
    pub fn dispose(&self, last: impl Send + 'static) {
        if self.is_remote {
            self.pool.submit(Box::new(move || drop(last)));
        }
    }

    fn enter(&self) -> Option<InlinePermit<'_>> {
        if self.max_inline == 0 || self.now_ms() < self.cooldown_until.load(Ordering::Relaxed) {
            return None;
        }
        let permit = InlinePermit(self);
        (self.inline_calls.fetch_add(1, Ordering::AcqRel) < self.max_inline).then_some(permit)
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl InlinePermit<'_> {
    fn run<T>(self, work: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let done = work();
        if begun.elapsed() > SLOW {
            let cooldown = (begun.elapsed() * COOLDOWN_FACTOR).min(MAX_COOLDOWN);
            let until = self.0.now_ms() + u64::try_from(cooldown.as_millis()).unwrap_or(u64::MAX);
            self.0.cooldown_until.fetch_max(until, Ordering::Relaxed);
        }
        done
    }
}

impl Drop for InlinePermit<'_> {
    fn drop(&mut self) {
        self.0.inline_calls.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn here() -> std::thread::ThreadId {
        std::thread::current().id()
    }

    #[tokio::test]
    async fn calls_run_on_the_callers_thread_while_there_is_a_place() {
        let io = InlineIo::with_max_inline(1, Arc::default());
        assert_eq!(io.run(here).await, here());
        let held = io.enter().expect("the only place");
        assert_ne!(io.run(here).await, here(), "the place is taken");
        drop(held);
        assert_eq!(io.run(here).await, here());
        assert_ne!(InlineIo::with_max_inline(0, Arc::default()).run(here).await, here());
    }

    #[tokio::test]
    async fn storages_share_the_workers_and_rest_each_for_itself() {
        assert!(Arc::ptr_eq(&InlineIo::of(FsKind::Disk).inline_calls, &InlineIo::of(FsKind::Memory).inline_calls));
        let inline_calls = Arc::default();
        let (one, other) =
            (InlineIo::with_max_inline(1, Arc::clone(&inline_calls)), InlineIo::with_max_inline(1, inline_calls));
        let held = one.enter().expect("the only place");
        assert_ne!(other.run(here).await, here(), "the place is taken, by a call to another storage");
        drop(held);
        one.cooldown_until.store(u64::MAX, Ordering::Relaxed);
        assert_eq!(other.run(here).await, here());
        assert_ne!(one.run(here).await, here());
    }

    #[tokio::test]
    async fn a_slow_call_sends_the_next_ones_to_the_pool() {
        let io = InlineIo::with_max_inline(1, Arc::default());
        let slow = || {
            let begun = Instant::now();
            while begun.elapsed() <= MAX_COOLDOWN / COOLDOWN_FACTOR {
                std::hint::spin_loop();
            }
        };
        io.run(slow).await;
        assert_ne!(io.run(here).await, here());
    }

    #[tokio::test]
    async fn a_call_that_panics_gives_its_place_back() {
        let io = Arc::new(InlineIo::with_max_inline(1, Arc::default()));
        let shared = io.clone();
        assert!(tokio::spawn(async move { shared.run(|| panic!("in a call")).await }).await.is_err());
        assert_eq!(io.run(here).await, here());
    }

    #[tokio::test]
    async fn a_runtime_with_one_worker_keeps_it_free() {
        assert_eq!(InlineIo::of(FsKind::Disk).max_inline, 0);
    }
}
