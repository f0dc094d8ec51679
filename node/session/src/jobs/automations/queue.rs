//! Works on the jobs of a queue, several at a time, with the retries of hook calls.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{Automation, Event, JobState, Outcome, OutcomeReport};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::run::{IDLE_TIME, Run};
use crate::events::actions::schedule::Schedule;
use crate::rules::wall_time;

const TICK: Duration = Duration::from_millis(200);
/// The number of oldest jobs that are tried. Newer ones wait behind them.
const MAX_SCHEDULED: usize = 10_000;
pub(super) const NO_EVENT: &str = "no reachable archive has its event";

/// The work of one queue.
pub(super) trait Worker: Sync {
    /// The outcome of a job whose retries have run out.
    const GIVEN_UP: Outcome;

    /// Tries a job. An error may pass, and the job is retried.
    fn attempt(
        &self,
        run: &Run,
        automation: &Automation,
        event: &Event,
    ) -> impl Future<Output = Result<OutcomeReport, String>> + Send;

    /// Lets go of what no job has used lately.
    fn tidy(&self) {}
}

/// Returns when the queue has been idle for a while, or this node may not go on.
pub(super) async fn work<W: Worker>(run: &Run, worker: &W) {
    let (mut schedule, mut running) = (Schedule::new(run.retry_time.unwrap_or_default()), FuturesUnordered::new());
    let (mut ticks, mut busy_at) = (interval(TICK), Instant::now());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some((job, verdict)) = running.next() => match verdict {
                Verdict::Settled => {
                    schedule.answered();
                    schedule.finish(job, &[job]);
                }
                Verdict::GivenUp(jobs) => schedule.finish(job, &jobs),
                Verdict::Failed(reason) => {
                    running.push(give_up::<W>(run, job, schedule.failed(job), reason).boxed());
                }
            },
            _ = ticks.tick() => {
                let owed = Vec::from_iter(run.state().jobs(&run.id, run.queue, JobState::Pending).take(MAX_SCHEDULED));
                busy_at = if owed.is_empty() { busy_at } else { Instant::now() };
                schedule.update(owed.into_iter().map(|job| (job, Duration::ZERO)));
                worker.tidy();
            }
        }
        let goes_on = run.current().is_some() && busy_at.elapsed() < IDLE_TIME;
        if !goes_on && running.is_empty() {
            return;
        }
        while let Some(job) = goes_on.then(|| schedule.start()).flatten() {
            running.push(async move { (job, attempt(run, worker, job).await) }.boxed());
        }
    }
}

enum Verdict {
    /// The job is done, given up or superseded, or the run is over.
    Settled,
    Failed(String),
    /// After a failure, these jobs have run out of retries.
    GivenUp(Vec<u64>),
}

async fn attempt(run: &Run, worker: &impl Worker, job: u64) -> Verdict {
    let tried = match run.core.services.history().get(&run.state(), job).await {
        Some(event) => match await_due(run, &event).await {
            Some(automation) => worker.attempt(run, &automation, &event).await,
            None => return Verdict::Settled,
        },
        None => Err(NO_EVENT.into()),
    };
    match tried {
        Ok(report) => {
            run.finish(vec![job], report).await;
            Verdict::Settled
        }
        Err(reason) => {
            run.note_problem(reason.clone()).await;
            Verdict::Failed(reason)
        }
    }
}

/// Waits until the job may begin. Returns `None` if it is no longer pending.
async fn await_due(run: &Run, event: &Event) -> Option<Arc<Automation>> {
    loop {
        let (automation, _) = run.current()?;
        match automation.spec.due_at(event).saturating_sub(wall_time().0) {
            0 => return run.is_pending(event.number).then_some(automation),
            left => sleep(Duration::from_millis(left.min(1_000))).await,
        }
    }
}

/// Gives up jobs whose retries have run out. Each has its own outcome, so that its notice can name the file.
async fn give_up<W: Worker>(run: &Run, failed: u64, jobs: Vec<u64>, reason: String) -> (u64, Verdict) {
    for &job in &jobs {
        let event = run.core.services.history().get(&run.state(), job).await;
        let about = event.map(|event| about(&event)).unwrap_or_default();
        run.finish(vec![job], OutcomeReport { outcome: W::GIVEN_UP, reason: reason.clone(), ..about }).await;
    }
    (failed, Verdict::GivenUp(jobs))
}

/// Returns a report that names the user and the file of a job's event.
pub(super) fn about(event: &Event) -> OutcomeReport {
    let path = event.file().map(|file| flotilla_model::file_of(file).to_vec()).unwrap_or_default();
    OutcomeReport { username: event.fact.username().cloned(), path, ..OutcomeReport::default() }
}
