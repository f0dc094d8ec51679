//! Resends and dismisses the jobs that an operator selects (protocol rule 23.13).

use super::job_sets::take;
use super::{MAX_RECENT, emit, forget_progress, pending_files};
use crate::JobState::{GivenUp, Pending, Stuck};
use crate::apply::{Scope, validate};
use crate::level::DISMISSES_WAITING_JOBS;
use crate::table::Row;
use crate::*;

/// The most refused addresses that one command dismisses.
const MAX_DISMISSED_ADDRESSES: usize = 1_000;
/// The most waiting jobs that one command dismisses. Each gets an event.
const MAX_DISMISSED_WAITING: usize = 100;

/// Makes given-up jobs pending again. An empty list stands for all.
pub(super) fn resend(scope: &mut Scope<'_>, automation: &Automation, wanted: &[u64]) -> Reply {
    let id = &automation.id();
    if let Some(job) = wanted.iter().find(|job| !is_given_up(scope.state, id, **job)) {
        return Err(Refusal::NameNotFound { name: format!("given-up job {job}") });
    }

    let mut count = 0;
    for queue in Queue::WITH_JOBS {
        let jobs = selected(scope.state, id, queue, wanted);
        count += super::resend(scope, id, queue, &jobs);
    }

    emit_count(scope, automation, Outcome::Resent, count);
    Ok(output(scope, count > 0))
}

/// Ends given-up and waiting jobs for good.
///
/// An empty list stands for the given-up jobs, and for the addresses that have refused mail. It takes no stuck job,
/// because a healthy one is stuck too while it waits for a failed job or for its receiver.
pub(super) fn dismiss(scope: &mut Scope<'_>, automation: &Automation, wanted: &[u64]) -> Reply {
    let id = &automation.id();
    let mut waiting = Vec::new();
    for &job in wanted {
        let queues = waiting_in(scope.state, id, job);
        if queues.is_empty() && !is_given_up(scope.state, id, job) {
            let kind = if dismisses_waiting_jobs(scope.state) { "waiting or given-up" } else { "given-up" };
            return Err(Refusal::NameNotFound { name: format!("{kind} job {job}") });
        }
        waiting.extend(queues.into_iter().map(|queue| (queue, job)));
    }
    if waiting.len() > MAX_DISMISSED_WAITING {
        return Err(validate::invalid("jobs", format_args!("more than {MAX_DISMISSED_WAITING} of them are waiting")));
    }

    let mut count = 0;
    for queue in Queue::WITH_JOBS {
        let jobs = selected(scope.state, id, queue, wanted);
        let jobs = take(scope, id, queue, GivenUp, &jobs);
        forget_progress(scope, id, queue, &jobs);
        pending_files::release(scope, id, &jobs);
        count += jobs.len() as u64;
    }
    let addresses = if wanted.is_empty() { forget_refused_addresses(scope, id) } else { 0 };
    emit_count(scope, automation, Outcome::Dismissed, count);

    for &(queue, job) in &waiting {
        dismiss_waiting(scope, automation, queue, job);
    }
    Ok(output(scope, count > 0 || addresses > 0 || !waiting.is_empty()))
}

fn dismisses_waiting_jobs(state: &State) -> bool {
    state.feature_level() >= DISMISSES_WAITING_JOBS
}

fn is_given_up(state: &State, id: &AutomationId, job: u64) -> bool {
    Queue::WITH_JOBS.into_iter().any(|queue| state.has_job(id, queue, GivenUp, job))
}

fn selected(state: &State, id: &AutomationId, queue: Queue, wanted: &[u64]) -> Vec<u64> {
    if wanted.is_empty() { state.jobs(id, queue, GivenUp).collect() } else { wanted.to_vec() }
}

/// Returns the queues in which a job's number means a waiting job.
///
/// A call and a mail share their number, so the one that is stuck or given up is meant. A mail that only waits holds up
/// nothing, and is never meant.
fn waiting_in(state: &State, id: &AutomationId, job: u64) -> Vec<Queue> {
    if !dismisses_waiting_jobs(state) {
        return Vec::new();
    }

    let stuck = Vec::from_iter(Queue::WITH_JOBS.into_iter().filter(|queue| state.has_job(id, *queue, Stuck, job)));
    if !stuck.is_empty() || is_given_up(state, id, job) {
        return stuck;
    }
    [Queue::Files, Queue::Call].into_iter().filter(|queue| state.has_job(id, *queue, Pending, job)).collect()
}

/// Ends a pending job. Its event names the copies that it has stored. A kept version stays, because it may be the only
/// one.
fn dismiss_waiting(scope: &mut Scope<'_>, automation: &Automation, queue: Queue, job: u64) {
    let id = &automation.id();
    let step = if queue == Queue::Files { "copy or move" } else { queue.word() };
    let mut report = OutcomeReport {
        outcome: Outcome::Dismissed,
        username: scope.state.pending_file(id, job).map(|file| file.username.clone()),
        job,
        count: 1,
        reason: format!("its {step} was waiting"),
        ..OutcomeReport::default()
    };
    scope.state.add_stored_names(id, job, &mut report);

    take(scope, id, queue, Pending, &[job]);
    take(scope, id, queue, Stuck, &[job]);
    forget_progress(scope, id, queue, &[job]);
    pending_files::release(scope, id, &[job]);

    scope.beside_budget(|scope| {
        emit(scope, automation, report, Vec::new());

        let mut run = scope.state.queue(automation, queue);
        run.problem.clear();
        run.recent.insert(0, scope.state.last_event_number());
        run.recent.truncate(MAX_RECENT);
        scope.put(run);
    });
}

/// Returns the number of addresses that it has forgotten.
fn forget_refused_addresses(scope: &mut Scope<'_>, id: &AutomationId) -> usize {
    let refusals = scope.state.automation_marks(id).filter(|mark| matches!(mark.value, MarkValue::Refused(_)));
    let keys = Vec::from_iter(refusals.take(MAX_DISMISSED_ADDRESSES).map(|mark| mark.key()));

    for key in &keys {
        scope.beside_budget(|scope| scope.remove::<AutomationMark>(key));
    }
    keys.len()
}

fn emit_count(scope: &mut Scope<'_>, automation: &Automation, outcome: Outcome, count: u64) {
    if count > 0 {
        emit(scope, automation, OutcomeReport { outcome, count, ..OutcomeReport::default() }, Vec::new());
    }
}

fn output(scope: &Scope<'_>, has_changed: bool) -> CommandOutput {
    if !has_changed && dismisses_waiting_jobs(scope.state) {
        return CommandOutput::Nothing;
    }
    CommandOutput::Revision(scope.index)
}
