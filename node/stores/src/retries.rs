//! Decides how long a failing request is repeated.

use std::sync::Arc;
use std::time::Duration;

use flotilla_vfs::{FileStat, Guard, GuardRef, InodeName, NameUse, RealPath, Stopped, VfsResult};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::call::unless_stopped;

/// The number of attempts that any request gets. The pauses between them total about 3 s.
const ATTEMPTS: u32 = 7;
/// The time after which these attempts end early, if each of them waits for a timeout.
const MAX_ATTEMPTS_TIME: Duration = Duration::from_secs(90);

pub struct Retries<'a> {
    guard: &'a GuardRef,
    begun: Instant,
    /// The number of the running attempt, from 1.
    pub attempt: u32,
}

impl<'a> Retries<'a> {
    pub fn new(guard: &'a GuardRef) -> Self {
        Retries { guard, begun: Instant::now(), attempt: 1 }
    }

    /// Waits for the next attempt. Returns `false` if none is left.
    pub async fn next(&mut self) -> bool {
        let elapsed = self.begun.elapsed();
        let has_attempts = self.attempt < ATTEMPTS && elapsed < MAX_ATTEMPTS_TIME;
        if !has_attempts && elapsed >= self.guard.retry_time() {
            return false;
        }

        // The next attempt reports a stop.
        let _ = unless_stopped(|| self.guard.check(), pause(self.attempt)).await;
        self.attempt += 1;
        true
    }
}

pub async fn pause(attempts: u32) {
    sleep(Duration::from_millis(rand::random_range(15..35) << attempts.min(7))).await;
}

/// The guard of an open upload. Its requests are repeated for longer, because many clients ignore a failed CLOSE.
pub struct UploadGuard {
    inner: GuardRef,
    retry_time: Duration,
}

impl UploadGuard {
    pub fn around(inner: &GuardRef, retry_time: Duration) -> GuardRef {
        Arc::new(UploadGuard { inner: Arc::clone(inner), retry_time })
    }
}

impl Guard for UploadGuard {
    fn retry_time(&self) -> Duration {
        self.retry_time
    }

    fn check(&self) -> Result<(), Stopped> {
        self.inner.check()
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.inner.check_lease()
    }

    fn may_remove(&self, found: &FileStat) -> VfsResult<()> {
        self.inner.may_remove(found)
    }

    fn charge_again(&self) -> BoxFuture<'_, bool> {
        self.inner.charge_again()
    }

    fn is_short_of_quota(&self) -> bool {
        self.inner.is_short_of_quota()
    }

    fn may_move(&self, file: InodeName) -> VfsResult<()> {
        self.inner.may_move(file)
    }

    fn may_use(&self, name: &[u8], how: NameUse, real: RealPath<'_>) -> VfsResult<()> {
        self.inner.may_use(name, how, real)
    }
}
