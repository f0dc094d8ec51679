//! Decides how long a failing request is repeated.

use std::time::Duration;

use flotilla_vfs::GuardRef;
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
