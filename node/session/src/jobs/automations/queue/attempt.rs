//! Tries a batch of jobs, and logs their outcomes in one entry (protocol rule 23.15).

use std::time::Duration;

use flotilla_archive::ChainedEvent;
use flotilla_model::command::QueueStep;
use flotilla_model::{Automation, Outcome, OutcomeReport, Queue};

use crate::jobs::automations::order::{Cause, Delay};
use crate::jobs::automations::run::{NO_EVENT, Run, about};

/// The time after which a batch takes up no further job, because the first ones wait for its end.
pub(in crate::jobs::automations) const BATCH_TIME: Duration = Duration::from_secs(1);

/// What an attempt has made of a job. `Ok(None)` ends it without an outcome.
pub(in crate::jobs::automations) type Tried = Result<Option<OutcomeReport>, Delay>;

/// The work of one queue.
pub(in crate::jobs::automations) trait Worker: Sync {
    /// The outcome of a job whose retries have run out.
    const GIVEN_UP: Outcome;

    /// Tries the first of a line's next jobs, and as many of the others as it likes. It stops at a delay. `has_vanished`
    /// says that the last attempt missed the first job's file.
    fn attempt(
        &self,
        run: &Run,
        automation: &Automation,
        events: &[ChainedEvent],
        has_vanished: bool,
    ) -> impl Future<Output = Vec<Tried>> + Send;

    /// Lets go of what no job has used lately.
    fn tidy(&self) {}
}

/// Returns the results of the jobs that were tried. With `is_last`, a failure gives the first job up.
pub(super) async fn attempt<W: Worker>(
    run: &Run,
    worker: &W,
    jobs: &[u64],
    has_vanished: bool,
    is_last: bool,
) -> Vec<Result<(), Delay>> {
    let Some((automation, _)) = run.current().filter(|_| run.is_pending(jobs[0])) else { return vec![Ok(())] };

    let mut events = Vec::new();
    for job in jobs {
        let Some(event) = run.event(*job).await else { break };
        events.push(event);
    }
    let tried = if events.is_empty() {
        vec![Err(Delay::failure(NO_EVENT))]
    } else {
        worker.attempt(run, &automation, &events, has_vanished).await
    };

    let mut ended = Vec::new();
    for (job, tried) in jobs.iter().zip(&tried) {
        match tried {
            Ok(Some(report)) => ended.push((vec![*job], report.clone())),
            Ok(None) => _ = run.step(QueueStep::Drop(*job)).await,
            Err(_) => {}
        }
    }
    run.finish_each(ended).await;

    if let Some((&job, Err(delay))) = jobs.iter().zip(&tried).next_back()
        && delay.cause != Cause::Vanished
        && run.is_pending(job)
    {
        if is_last && job == jobs[0] {
            give_up::<W>(run, job, delay.clone()).await;
        } else {
            run.note_problem(delay.reason.clone()).await;
        }
    }
    tried.into_iter().map(|tried| tried.map(drop)).collect()
}

pub(super) async fn give_up<W: Worker>(run: &Run, job: u64, Delay { cause, reason }: Delay) {
    // Only the removal of a kept version is left, and that version then shows under its side name.
    if run.state().pending_file(&run.id, job).is_some_and(|file| file.is_delivered) {
        run.step(QueueStep::Drop(job)).await;
        return;
    }

    // A file that is never finished must not hold the later ones, as a failed job would.
    let is_unfinished = cause == Cause::BeingWritten && run.queue == Queue::Files;
    let outcome = if is_unfinished { Outcome::Replaced } else { W::GIVEN_UP };
    let about = run.event(job).await.map(|event| about(&event)).unwrap_or_default();
    let mut report = OutcomeReport { outcome, reason, ..about };
    if run.queue == Queue::Files {
        run.state().add_stored_names(&run.id, job, &mut report);
    }
    run.finish(vec![job], report).await;
}
