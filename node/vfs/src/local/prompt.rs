//! Runs short system calls inline on local file systems, and everything else on the blocking pool.
//!
//! A round trip to the pool costs more than most calls. Calls to a remote file system never run inline. Neither do
//! calls that are known to wait for a disk: syncs, uncached reads, truncation and the first batch of a listing.
//!
//! An inline call can still block on an uncached name or inode, or while the kernel throttles writers. So at most half
//! of the runtime's workers run inline calls, and the pool takes over for a while after a slow one.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use super::keeper::Keeper;
use super::lane::Lane;

/// The duration above which an inline call indicates a busy file system.
const SLOW: Duration = Duration::from_millis(5);
/// How long the pool is used after a slow call.
const REST: Duration = Duration::from_secs(1);

/// The number of inline calls in progress. It covers all storages, because they share the runtime's workers.
static INSIDE: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// Runs one storage's system calls, inline or on its [`Lane`].
pub(super) struct Prompt {
    /// The limit on concurrent inline calls across all storages. It is at most half of the runtime's workers, so that a
    /// hung disk leaves the rest free.
    places: usize,
    inside: Arc<AtomicUsize>,
    opened: Instant,
    /// Milliseconds after `opened` until which the pool is used.
    rests_until: AtomicU64,
    is_remote: bool,
    lane: Lane,
}

/// A permit for one inline call.
struct Place<'a>(&'a Prompt);

impl Prompt {
    /// Creates the runner for a storage. Call it within the runtime that will use the storage.
    pub fn of(keeper: Keeper) -> Self {
        let workers = tokio::runtime::Handle::try_current().map_or(0, |runtime| runtime.metrics().num_workers());
        let is_remote = keeper.is_remote();
        Self { is_remote, ..Self::with_places(if is_remote { 0 } else { workers / 2 }, INSIDE.clone()) }
    }

    fn with_places(places: usize, inside: Arc<AtomicUsize>) -> Self {
        let (opened, rests_until) = (Instant::now(), AtomicU64::new(0));
        Self { places, inside, opened, rests_until, is_remote: false, lane: Lane::new() }
    }

    /// Runs a short call inline if permitted, or else on the pool.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        match self.enter() {
            Some(place) => place.run(work),
            None => self.wait_for(work).await,
        }
    }

    /// Runs a call that is expected to block, on the storage's share of the pool.
    pub async fn wait_for<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        self.lane.run(work).await
    }

    /// Drops a value that holds a descriptor. On a remote file system this runs on the pool, because closing may block.
    pub fn dispose(&self, last: impl Send + 'static) {
        if self.is_remote {
            self.lane.submit(Box::new(move || drop(last)));
        }
    }

    fn enter(&self) -> Option<Place<'_>> {
        if self.places == 0 || self.now_ms() < self.rests_until.load(Ordering::Relaxed) {
            return None;
        }
        let place = Place(self);
        (self.inside.fetch_add(1, Ordering::AcqRel) < self.places).then_some(place)
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl Place<'_> {
    fn run<T>(self, work: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let done = work();
        if begun.elapsed() > SLOW {
            let until = self.0.now_ms() + u64::try_from(REST.as_millis()).unwrap_or(u64::MAX);
            self.0.rests_until.fetch_max(until, Ordering::Relaxed);
        }
        done
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.inside.fetch_sub(1, Ordering::AcqRel);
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
        let prompt = Prompt::with_places(1, Arc::default());
        assert_eq!(prompt.run(here).await, here());
        let held = prompt.enter().expect("the only place");
        assert_ne!(prompt.run(here).await, here(), "the place is taken");
        drop(held);
        assert_eq!(prompt.run(here).await, here());
        assert_ne!(Prompt::with_places(0, Arc::default()).run(here).await, here());
    }

    #[tokio::test]
    async fn storages_share_the_workers_and_rest_each_for_itself() {
        assert!(Arc::ptr_eq(&Prompt::of(Keeper::Disk).inside, &Prompt::of(Keeper::Memory).inside));
        let inside = Arc::default();
        let (one, other) = (Prompt::with_places(1, Arc::clone(&inside)), Prompt::with_places(1, inside));
        let held = one.enter().expect("the only place");
        assert_ne!(other.run(here).await, here(), "the place is taken, by a call to another storage");
        drop(held);
        one.rests_until.store(u64::MAX, Ordering::Relaxed);
        assert_eq!(other.run(here).await, here());
        assert_ne!(one.run(here).await, here());
    }

    #[tokio::test]
    async fn a_slow_call_sends_the_next_ones_to_the_pool() {
        let prompt = Prompt::with_places(1, Arc::default());
        let slow = || {
            let begun = Instant::now();
            while begun.elapsed() <= SLOW {
                std::hint::spin_loop();
            }
        };
        prompt.run(slow).await;
        assert_ne!(prompt.run(here).await, here());
    }

    #[tokio::test]
    async fn a_call_that_panics_gives_its_place_back() {
        let prompt = Arc::new(Prompt::with_places(1, Arc::default()));
        let shared = prompt.clone();
        assert!(tokio::spawn(async move { shared.run(|| panic!("in a call")).await }).await.is_err());
        assert_eq!(prompt.run(here).await, here());
    }

    #[tokio::test]
    async fn a_runtime_with_one_worker_keeps_it_free() {
        assert_eq!(Prompt::of(Keeper::Disk).places, 0);
    }
}
