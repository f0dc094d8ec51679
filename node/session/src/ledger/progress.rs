//! Tracks whether a session can make progress while some of its jobs wait for quota (protocol rule 5.2).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::connection::SEND_STALL;
use crate::connection::gate::Gate;

/// Counts the file operations of a session that are waiting for quota, to detect that the session can finish none.
pub struct Progress {
    waiting: AtomicUsize,
    /// The maximum number of concurrent jobs in the session.
    max_jobs: usize,
    gate: Option<Arc<Gate>>,
}

impl Default for Progress {
    /// Returns a tracker for which [`Progress::is_stuck`] is always `false`.
    fn default() -> Self {
        Progress { waiting: AtomicUsize::new(0), max_jobs: usize::MAX, gate: None }
    }
}

impl Progress {
    pub fn new(max_jobs: usize, gate: Option<Arc<Gate>>) -> Arc<Self> {
        Arc::new(Progress { waiting: AtomicUsize::new(0), max_jobs, gate })
    }

    /// Counts a job as waiting for quota until the result is dropped.
    pub fn wait(&self) -> QuotaWaitGuard<'_> {
        self.waiting.fetch_add(1, Ordering::AcqRel);
        QuotaWaitGuard(self)
    }

    /// Returns whether the session is unable to finish any operation, and so cannot free quota. This happens if
    /// `max_jobs` operations all wait for quota, or if the client has stopped reading replies.
    pub fn is_stuck(&self) -> bool {
        let full = self.waiting.load(Ordering::Acquire) >= self.max_jobs;
        full || self.gate.as_ref().and_then(|gate| gate.stalled()).is_some_and(|since| since >= SEND_STALL)
    }
}

pub struct QuotaWaitGuard<'a>(&'a Progress);

impl Drop for QuotaWaitGuard<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::AcqRel);
    }
}
