//! One node's attempt to move a user's home. It lasts until the move finishes or fails, or the cluster withdraws it
//! from this node.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_cluster::{Lease, RetriedCommand, RetryPolicy};
use flotilla_model::command::{MoveCommand, MoveFailure, MoveStep, RunnerStep};
use flotilla_model::{Command, Move, MoveProgress, State, Username};
use flotilla_vfs::{Guard, GuardRef, Stopped, VfsError};
use futures::FutureExt;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::ledger::LeaseGuard;
use crate::session::services::Services;

const REPORT_EVERY: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct MoveAttempt {
    pub services: Arc<Services>,
    pub lease: Arc<Lease>,
    /// The move's record when this node took it on. Any command that changes the move stops this attempt.
    pub row: Arc<Move>,
    pub guard: GuardRef,
    pub has_advanced: AtomicBool,
    progress: Mutex<MoveProgress>,
    stop: CancellationToken,
}

/// An error that ends this node's attempt to move a user's home folder.
pub(super) enum MoveError {
    /// A transient error. The next attempt may succeed.
    Transient(String),
    /// An error that needs an operator.
    Permanent(String),
}

impl From<VfsError> for MoveError {
    fn from(error: VfsError) -> Self {
        MoveError::at("", &error)
    }
}

impl MoveError {
    pub fn at(place: &str, error: &VfsError) -> Self {
        let why = if place.is_empty() { error.to_string() } else { format!("{place}: {error}") };
        match error {
            VfsError::Made(after) | VfsError::Taken { after, .. } => MoveError::at(place, after),
            VfsError::Io(_) | VfsError::StorageRefused(_) | VfsError::Stopped(_) => MoveError::Transient(why),
            VfsError::Fenced | VfsError::NoSpace | VfsError::NotFound | VfsError::Stale => MoveError::Transient(why),
            _ => MoveError::Permanent(why),
        }
    }
}

struct RunnerGuard(Arc<Lease>, CancellationToken);

impl Guard for RunnerGuard {
    fn check(&self) -> Result<(), Stopped> {
        if self.1.is_cancelled() { Err(Stopped) } else { self.check_lease() }
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        self.0.check().map_err(|_| Stopped)
    }
}

pub(super) async fn run(services: Arc<Services>, lease: Arc<Lease>, username: Username, stop: CancellationToken) {
    let adopted = submit(&services, &lease, &username, RunnerStep::Adopt).await;
    let Some(row) = adopted.ok().and(services.cluster.state().move_of(&username).cloned()) else { return };
    let guard = Arc::new(RunnerGuard(Arc::clone(&lease), stop.clone()));
    let progress = Mutex::new(row.progress.clone());
    let attempt = MoveAttempt { services, lease, row, guard, has_advanced: AtomicBool::new(false), progress, stop };
    // Catch panics, because a runner that never releases the move would keep its user locked out.
    let work = AssertUnwindSafe(attempt.work()).catch_unwind();
    let outcome = tokio::select! {
        outcome = work => outcome.unwrap_or_else(|_| Err(MoveError::Permanent("a bug in the program: see the node's log".into()))),
        never = attempt.watch() => never,
    };
    if let Err(trouble) = outcome {
        attempt.release(trouble).await;
    }
}

async fn submit(services: &Services, lease: &Lease, username: &Username, step: RunnerStep) -> Result<(), MoveError> {
    let command = Command::Move(MoveCommand { username: username.clone(), step: MoveStep::Run(step) });
    let submitted =
        services.cluster.submit_with_retry(RetriedCommand::new(lease, command, RetryPolicy::Endless), drop).await;
    let reply = submitted.map_err(|why| MoveError::Transient(why.to_string()))?.reply;
    reply.map(drop).map_err(|refusal| MoveError::Transient(refusal.to_string()))
}

impl MoveAttempt {
    pub async fn step(&self, step: RunnerStep) -> Result<(), MoveError> {
        submit(&self.services, &self.lease, &self.row.username, step).await
    }

    /// Returns a guard that checks only the node's lease, for work that must continue after the move is paused or
    /// cancelled.
    pub fn lease_guard(&self) -> GuardRef {
        Arc::new(LeaseGuard(Arc::clone(&self.lease)))
    }

    pub fn progress(&self) -> MutexGuard<'_, MoveProgress> {
        self.progress.lock()
    }

    pub async fn report(&self) -> Result<(), MoveError> {
        let progress = self.progress().clone();
        let is_known =
            self.services.cluster.state().move_of(&self.row.username).is_some_and(|row| row.progress == progress);
        if is_known { Ok(()) } else { self.step(RunnerStep::Report(progress)).await }
    }

    /// Reports progress to the Raft log, and stops the work once the move is no longer assigned to this node.
    async fn watch<Never>(&self) -> Never {
        loop {
            sleep(REPORT_EVERY).await;
            let state = self.services.cluster.state();
            let runner = state.move_of(&self.row.username).and_then(|row| state.living_runner(row));
            if runner.is_none_or(|runner| runner.is_recalled || runner.epoch != self.lease.epoch()) {
                self.stop.cancel();
            } else {
                let _ = self.report().await;
            }
        }
    }

    async fn release(&self, trouble: MoveError) {
        let is_lasting = matches!(trouble, MoveError::Permanent(_));
        let (MoveError::Transient(why) | MoveError::Permanent(why)) = trouble;
        let has_advanced = self.has_advanced.load(Ordering::Acquire);
        let failure = self.guard.check().ok().map(|()| MoveFailure { why, is_lasting, has_advanced });
        if let Some(MoveFailure { why: error, .. }) = &failure {
            tracing::warn!(sender = "move", username = %self.row.username, error, "an attempt to move files failed");
        }
        // Without an answer, the end of the epoch releases the move.
        let _ = self.step(RunnerStep::Release(failure)).await;
    }

    pub async fn sleep_until(&self, time: Instant) -> Result<(), Stopped> {
        self.stop.run_until_cancelled(sleep_until(time)).await.ok_or(Stopped)
    }

    /// Waits until the state satisfies the predicate or the deadline passes. Returns whether the predicate holds.
    pub async fn wait_for(
        &self,
        what: &str,
        deadline: Instant,
        condition: impl Fn(&State) -> bool,
    ) -> Result<bool, MoveError> {
        what.clone_into(&mut self.progress().waits_for);
        while !condition(&self.services.cluster.state()) && Instant::now() < deadline {
            self.sleep_until(Instant::now() + POLL_INTERVAL).await.map_err(VfsError::from)?;
        }
        self.progress().waits_for.clear();
        Ok(condition(&self.services.cluster.state()))
    }
}
