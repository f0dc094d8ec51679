//! Limits the blocking threads of each storage, so that a hung share leaves threads for logins and other storages.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// The thread limit for all storages together. tokio's blocking pool has 512 threads.
const MAX_TOTAL_THREADS: usize = 384;
/// The thread limit for one storage, however few storages there are.
const MAX_THREADS_PER_STORAGE: usize = 128;

/// The number of open storages in this process.
static OPEN_STORAGES: AtomicUsize = AtomicUsize::new(0);

type Job = Box<dyn FnOnce() + Send>;

/// A storage's waiting jobs and thread count. The job queue needs no bound, because sessions limit their requests in
/// flight.
#[derive(Default)]
struct Queue {
    threads: usize,
    waiting: VecDeque<Job>,
}

/// One storage's share of tokio's blocking pool.
pub(super) struct BlockingPool(Arc<Mutex<Queue>>);

impl BlockingPool {
    pub fn new() -> Self {
        OPEN_STORAGES.fetch_add(1, Ordering::Relaxed);
        Self(Arc::default())
    }

    /// Runs `work` on a blocking thread. Dropping the future does not cancel `work`, even while it is still queued. To
    /// be stoppable, `work` must check a `Guard`.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let (sender, receiver) = oneshot::channel();
        self.submit(Box::new(move || drop(sender.send(catch_unwind(AssertUnwindSafe(work))))));
        match receiver.await {
            Ok(Ok(done)) => done,
            Ok(Err(panic)) => resume_unwind(panic),
            // The runtime is shutting down and dropped the job before it started, so the result is no longer needed.
            Err(_) => std::future::pending().await,
        }
    }

    /// Returns whether at least half of the storage's threads are in use.
    pub fn is_busy(&self) -> bool {
        lock(&self.0).threads >= max_threads() / 2
    }

    /// Queues a job. Outside a runtime, runs it immediately.
    pub fn submit(&self, job: Job) {
        let Ok(runtime) = Handle::try_current() else { return job() };
        let mut queue = lock(&self.0);
        queue.waiting.push_back(job);
        if queue.threads < max_threads() {
            queue.threads += 1;
            let thread = Thread { queue: Arc::clone(&self.0), is_over: false };
            drop(queue);
            drop(runtime.spawn_blocking(move || thread.work()));
        }
    }
}

impl Drop for BlockingPool {
    fn drop(&mut self) {
        OPEN_STORAGES.fetch_sub(1, Ordering::Relaxed);
    }
}

fn max_threads() -> usize {
    let storages = OPEN_STORAGES.load(Ordering::Relaxed).max(1);
    (MAX_TOTAL_THREADS / storages).clamp(1, MAX_THREADS_PER_STORAGE)
}

fn lock(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    queue.lock()
}

/// A blocking thread that runs the storage's jobs until the queue is empty.
struct Thread {
    queue: Arc<Mutex<Queue>>,
    is_over: bool,
}

impl Thread {
    fn work(mut self) {
        while let Some(job) = self.next() {
            job();
        }
    }

    fn next(&mut self) -> Option<Job> {
        let mut queue = lock(&self.queue);
        let next = queue.waiting.pop_front();
        if next.is_none() {
            // Decrement under the same lock, so that the next job starts a new thread.
            queue.threads -= 1;
            self.is_over = true;
        }
        next
    }
}

/// Corrects the thread count if the runtime shut down before the thread started.
impl Drop for Thread {
    fn drop(&mut self) {
        if !self.is_over {
            lock(&self.queue).threads -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    fn submitted(pool: &BlockingPool) -> usize {
        let queue = lock(&pool.0);
        queue.waiting.len() + queue.threads
    }

    #[tokio::test]
    async fn a_storage_that_hangs_leaves_threads_to_others_and_goes_on_when_it_answers() {
        let (hangs, healthy) = (Arc::new(BlockingPool::new()), BlockingPool::new());
        let (thaw, frozen) = mpsc::channel::<()>();
        let frozen = Arc::new(Mutex::new(frozen));
        // Submit more jobs than the whole pool has threads.
        let stuck: Vec<_> = (0..600)
            .map(|number| {
                let (pool, frozen) = (Arc::clone(&hangs), Arc::clone(&frozen));
                tokio::spawn(async move {
                    let answer = move || frozen.lock().recv().map_or(number, |()| number);
                    pool.run(answer).await
                })
            })
            .collect();
        while submitted(&hangs) < 600 {
            tokio::task::yield_now().await;
        }
        assert!(lock(&hangs.0).threads <= MAX_THREADS_PER_STORAGE);
        assert!(hangs.is_busy() && !healthy.is_busy());
        assert_eq!(healthy.run(|| 7).await, 7);
        assert_eq!(tokio::task::spawn_blocking(|| 8).await.unwrap(), 8);
        drop(thaw);
        for (number, one) in stuck.into_iter().enumerate() {
            assert_eq!(one.await.unwrap(), number);
        }
    }

    #[tokio::test]
    async fn a_job_is_done_although_nobody_waits_for_it() {
        let pool = BlockingPool::new();
        let ((go_on, held), (sender, receiver)) = (mpsc::channel(), oneshot::channel());
        // Block the job until its future is dropped. Otherwise it could finish before the first poll returns.
        let mut given_up = Box::pin(pool.run(move || held.recv().map(|number| sender.send(number))));
        assert!(futures::poll!(&mut given_up).is_pending());
        drop(given_up);
        go_on.send(7).unwrap();
        assert_eq!(receiver.await, Ok(7));
    }
}
