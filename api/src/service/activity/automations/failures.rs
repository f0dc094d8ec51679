//! Describes an automation's stuck and given-up jobs, each with its file and its reason.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, EventFilter, History, Search};
use flotilla_model::event::EventKind;
use flotilla_model::{Automation, JobState, OutcomeReport, Queue, State};
use flotilla_proto::admin::v1;
use flotilla_session::events::notices::Notice;

use super::status;

/// The most jobs of each state that are described.
const MAX_DESCRIBED: usize = 20;
/// The number of a job's first later reports among which its own is looked for.
const MAX_SEARCHED: usize = 5_000;

/// Returns the oldest stuck jobs, and then the oldest given-up ones.
pub(super) async fn of(history: &History, state: &Arc<State>, row: &Automation) -> Vec<v1::AutomationOutcome> {
    let mut failures = Vec::new();
    for (job_state, kind) in [(JobState::Stuck, "automation_stuck"), (JobState::GivenUp, "automation_given_up")] {
        let id = row.id();
        let oldest =
            Queue::WITH_JOBS.into_iter().flat_map(|queue| state.jobs(&id, queue, job_state).take(MAX_DESCRIBED));
        let jobs = Vec::from_iter(BTreeSet::from_iter(oldest).into_iter().take(MAX_DESCRIBED));
        let Some(&first) = jobs.first() else { continue };

        let filter = EventFilter { kinds: vec![kind.into()], ..EventFilter::default() };
        let search = Search { filter, limit: MAX_SEARCHED, ..Search::of(first..=state.last_event_number()) };
        let reports = history.collect(state, search).await.events;
        for job in jobs {
            failures.push(describe(history, state, row, job, &reports).await);
        }
    }
    failures
}

async fn describe(
    history: &History,
    state: &Arc<State>,
    row: &Automation,
    job: u64,
    reports: &[ChainedEvent],
) -> v1::AutomationOutcome {
    // One report stands for all jobs of a mail, and names only the first.
    let newest = |covers: fn(&OutcomeReport, u64) -> bool| {
        reports.iter().rev().find(|event| match &event.fact {
            EventKind::Automation { name, report } => *name == row.name && event.number > job && covers(report, job),
            _ => false,
        })
    };
    let own =
        newest(|report, job| report.job == job).or_else(|| newest(|report, job| report.count > 1 && report.job < job));

    let Some(reported) = own.and_then(|event| Notice::of(&row.spec, event)) else {
        let cause = history.get(state, job).await.and_then(|event| Notice::of(&row.spec, &event));
        let reason = "a restore has given it up, or its outcome is not in the history".into();
        return v1::AutomationOutcome {
            outcome: "unknown".into(),
            job,
            reason,
            ..status::outcome(cause.unwrap_or_default())
        };
    };

    let mut failure = v1::AutomationOutcome { job, count: 1, ..status::outcome(reported) };
    if failure.outcome == "undelivered"
        && let Some(cause) = history.get(state, job).await.and_then(|event| Notice::of(&row.spec, &event))
    {
        let v1::AutomationOutcome { username, path, .. } = status::outcome(cause);
        failure = v1::AutomationOutcome { username, path, ..failure };
    }
    failure
}
