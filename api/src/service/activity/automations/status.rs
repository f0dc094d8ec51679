//! Shows an automation's jobs, who runs them, and what it has done lately.

use std::sync::Arc;

use flotilla_archive::{History, text};
use flotilla_model::{Automation, JobState, Queue, State, Trigger, WallTime};
use flotilla_proto::admin::v1;
use flotilla_session::events::notices::Notice;
use flotilla_session::jobs::automations::deadline::due_times;

use super::{failures, fields};
use crate::clock::wall_ms;
use crate::service::Service;
use crate::service::request::request_context;

const MAX_GIVEN_UP_SHOWN: usize = 100;
const MAX_REFUSED_SHOWN: usize = 100;
const MAX_WAITING_SHOWN: usize = 20;
const MAX_RECENT: usize = 20;

pub(super) fn show(state: &State, row: &Automation) -> v1::Automation {
    let (id, queues) = (row.id(), Queue::ALL.map(|queue| state.queue(row, queue)));
    let runner =
        |queue: &flotilla_model::QueueState| queue.runner.filter(|(node, epoch)| state.epoch_alive(*node, *epoch));
    let mut behind = queues.iter().filter(|queue| state.jobs(&id, queue.queue, JobState::Pending).next().is_some());
    let problem = behind.find_map(|queue| match queue.queue {
        _ if row.spec.is_stopped_by_restore => Some("a restore has stopped the automation".to_owned()),
        _ if row.spec.is_disabled => Some("the automation is disabled".to_owned()),
        Queue::Call if runner(queue).is_none() => {
            Some(format!("no node with the receiver {} runs it yet", row.spec.call))
        }
        Queue::Mail if runner(queue).is_none() => Some("no node with a mail server runs it yet".to_owned()),
        _ => Some(queue.problem.clone()).filter(|problem| !problem.is_empty()),
    });
    let next_due = match &row.spec.trigger {
        Trigger::Missing(deadline) if !row.spec.is_disabled => due_times(deadline, wall_ms()).next(),
        _ => None,
    };
    let next_mail = state.queue(row, Queue::Mail).through + u64::from(row.spec.digest_seconds) * 1_000;
    let is_ahead = state.is_misdated(state.queue(row, Queue::Mail).through, WallTime(wall_ms()));
    let refused = state.refused_addresses(row).into_iter().take(MAX_REFUSED_SHOWN);
    let mails_wait =
        next_mail > wall_ms() && !is_ahead && state.jobs(&id, Queue::Mail, JobState::Pending).next().is_some();
    let status = v1::AutomationStatus {
        next_mail_at: if mails_wait { next_mail } else { 0 },
        runners: std::collections::BTreeSet::from_iter(queues.iter().filter_map(runner).map(|(node, _)| node.0))
            .into_iter()
            .collect(),
        owed: state.job_count(&id, JobState::Pending),
        owed_mails: state.jobs(&id, Queue::Mail, JobState::Pending).count() as u64,
        given_up: state.job_count(&id, JobState::GivenUp),
        stuck: state.job_count(&id, JobState::Stuck),
        refused_addresses: refused.map(|refused| format!("{}: {}", refused.address, refused.reason)).collect(),
        stopped_by_restore: row.spec.is_stopped_by_restore,
        missed: state.missed_deadlines(row),
        removed_users: state.removed_users(&row.spec).map(ToString::to_string).collect(),
        problem: problem.unwrap_or_default(),
        next_due_at: next_due.unwrap_or(0),
        ..v1::AutomationStatus::default()
    };
    v1::Automation { status: Some(status), ..fields::show(row) }
}

pub(super) fn outcome(Notice { at_ms, outcome, report, .. }: Notice) -> v1::AutomationOutcome {
    v1::AutomationOutcome {
        timestamp: at_ms,
        outcome: outcome.to_owned(),
        username: report.username.map(String::from).unwrap_or_default(),
        path: text::path(&report.path),
        job: report.job,
        count: report.count,
        due_at: report.due,
        copied_to: text::path(&report.copied_to),
        moved_to: text::path(&report.moved_to),
        reason: report.reason,
    }
}

/// Describes the oldest pending copies, moves and calls. The stuck ones are among the failures.
async fn waiting(history: &History, state: &Arc<State>, row: &Automation) -> Vec<v1::AutomationOutcome> {
    let id = row.id();
    let mut jobs = Vec::new();
    for queue in [Queue::Files, Queue::Call] {
        let pending = state.jobs(&id, queue, JobState::Pending);
        let not_stuck = pending.filter(|job| !state.has_job(&id, queue, JobState::Stuck, *job));
        jobs.extend(not_stuck.take(MAX_WAITING_SHOWN).map(|job| (job, queue)));
    }
    jobs.sort_by_key(|(job, _)| *job);

    let mut waiting = Vec::new();
    for (job, queue) in jobs.into_iter().take(MAX_WAITING_SHOWN) {
        let cause = history.get(state, job).await.and_then(|event| Notice::of(&row.spec, &event));
        let reason = if queue == Queue::Call { "the call waits".to_owned() } else { String::new() };
        waiting.push(v1::AutomationOutcome {
            outcome: "waiting".into(),
            job,
            reason,
            ..outcome(cause.unwrap_or_default())
        });
    }
    waiting
}

pub(super) fn warn_of_dropped(state: &State, row: &Automation) {
    if let count @ 1.. = state.job_count(&row.id(), JobState::Pending) {
        request_context::warn(format!("its pending jobs are dropped: {count}"));
    }
}

pub(super) fn warn_of_stuck(state: &State, row: &Automation) {
    if let count @ 1.. = state.job_count(&row.id(), JobState::Stuck) {
        request_context::warn(format!("a stuck job can be dismissed only by its number, so these stay: {count}"));
    }
}

impl Service {
    pub(super) async fn show_with_outcomes(&self, state: &Arc<State>, row: &Automation) -> v1::Automation {
        let (mut shown, history, id) = (show(state, row), self.bounded_history(), row.id());
        let status = shown.status.get_or_insert_default();
        let given_up = Queue::WITH_JOBS
            .into_iter()
            .flat_map(|queue| state.jobs(&id, queue, JobState::GivenUp).take(MAX_GIVEN_UP_SHOWN));
        status.given_up_jobs =
            std::collections::BTreeSet::from_iter(given_up).into_iter().take(MAX_GIVEN_UP_SHOWN).collect();
        status.failures = failures::of(&history, state, row).await;
        status.waiting = waiting(&history, state, row).await;
        let mut recent = Queue::ALL.map(|queue| state.queue(row, queue).recent).concat();
        recent.sort_unstable();
        for number in recent.into_iter().rev().take(MAX_RECENT) {
            status
                .recent
                .extend(history.get(state, number).await.and_then(|event| Notice::of(&row.spec, &event)).map(outcome));
        }
        shown
    }
}
