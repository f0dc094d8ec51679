//! Fires the triggers that no event does: deadlines, quotas and expiry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::QueueStep;
use flotilla_model::{Automation, Deadline, MarkValue, Outcome, OutcomeReport, Trigger};
use tokio::time::{Instant, sleep};

use super::deadline::{Evidence, due_times, window, zone};
use super::run::Run;
use super::{digest, thresholds};
use crate::rules::wall_time;

const TICK: Duration = Duration::from_secs(2);
const WALK_INTERVAL: Duration = Duration::from_secs(60);
/// The time after a due time in which a dead node's lease ends, and its sessions are recorded as in doubt.
const JUDGE_DELAY_MS: u64 = 60_000;
const MAX_OVERDUE: usize = 31;
/// The most users that fire or recover in one walk.
const MAX_CHANGES: usize = 1_000;
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);
/// The subject of a verdict that concerns no single user.
const NOBODY: &str = "";

pub(super) async fn work(run: &Run) {
    let (mut walked, mut searched_through) = (None, 0);
    while let Some((automation, queue)) = run.current() {
        if let Trigger::Missing(deadline) = &automation.spec.trigger {
            find_late(run, &automation, &mut searched_through).await;
            if judge_overdue(run, &automation, deadline, queue.through).await {
                searched_through = 0;
            }
        } else if walked
            .is_none_or(|(at, revision): (Instant, _)| at.elapsed() >= WALK_INTERVAL || revision != automation.revision)
        {
            walked = Some((Instant::now(), automation.revision));
            walk(run, automation).await;
        }
        sleep(TICK).await;
    }
}

async fn mark(run: &Run, subject: &str, value: Option<MarkValue>, report: Option<OutcomeReport>) -> bool {
    run.step(QueueStep::Mark { subject: subject.to_owned(), value, report: report.map(Box::new) }).await
}

/// Judges the due times after `through` that have passed, and returns whether there were any.
async fn judge_overdue(run: &Run, automation: &Automation, deadline: &Deadline, through: u64) -> bool {
    let now = wall_time().0;
    let unknown = |due, reason| {
        let verdict = MarkValue::Verdict { due, late_until: due, outcome: Outcome::Unknown };
        mark(run, NOBODY, Some(verdict), Some(OutcomeReport { due, reason, ..OutcomeReport::default() }))
    };
    if zone(&deadline.zone).is_none() {
        if run.state().automation_mark(&run.id, NOBODY).is_none() {
            unknown(now, format!("node {} lacks the time zone {}: install tzdata", run.lease.node(), deadline.zone))
                .await;
        }
        return false;
    }
    let overdue = Vec::from_iter(due_times(deadline, through).take_while(|due| due + JUDGE_DELAY_MS <= now));
    if overdue.is_empty() || run.core.services.cluster.barrier(BARRIER_TIMEOUT).await.is_err() {
        return false;
    }
    let (dropped, overdue) = overdue.split_at(overdue.len().saturating_sub(MAX_OVERDUE));
    if let Some(&last) = dropped.last() {
        unknown(last, format!("{} due times are too long ago to be judged", dropped.len())).await;
    }
    for &due in overdue {
        let (state, history, window) = (run.state(), run.core.services.history(), window(deadline, due));
        let late_until =
            due_times(deadline, due).next().map_or(due, |next| super::deadline::window(deadline, next).start);
        let users = Vec::from_iter(state.users_selected_by(&automation.spec).filter(|user| user.created_at < due));
        for user in &users {
            let range = (window.clone(), 1..=state.last_event_number());
            let evidence = Evidence::gather(&history, &state, (&automation.spec, user), range).await;
            let report = qualified(run, automation, evidence.verdict(user, window.clone()), window.start);
            let verdict = MarkValue::Verdict { due, late_until, outcome: report.outcome };
            let is_current = run.current().is_some_and(|(now, _)| now.revision == automation.revision);
            if !is_current || !mark(run, user.username.as_str(), Some(verdict), Some(report)).await {
                return true;
            }
        }
        if users.is_empty() {
            unknown(due, "the automation selects no user".into()).await;
        }
        let judged = BTreeSet::from_iter(users.iter().map(|user| user.username.as_str()));
        for old in Vec::from_iter(state.automation_marks(&run.id).map(|old| old.subject.as_str())) {
            if !judged.contains(old) && (old != NOBODY || !users.is_empty()) {
                mark(run, old, None, None).await;
            }
        }
        run.step(QueueStep::Advance(due)).await;
    }
    true
}

/// Adds what only the runner knows to a verdict on the window that begins at `start`.
fn qualified(run: &Run, automation: &Automation, mut report: OutcomeReport, start: u64) -> OutcomeReport {
    if report.outcome == Outcome::Missing && !run.core.services.config.file_events && start < automation.updated_at {
        report.outcome = Outcome::Unknown;
        report.reason =
            format!("file events are recorded only since {}", digest::time(automation, automation.updated_at));
    }
    if let minutes @ 3.. = wall_time().0.saturating_sub(report.due) / 60_000 {
        let separator = if report.reason.is_empty() { "" } else { "; " };
        report.reason += &format!("{separator}this was judged {minutes} minutes after the due time");
    }
    report
}

/// Reports the files that have come after their deadline. Earlier calls have searched the events up to `through`.
async fn find_late(run: &Run, automation: &Automation, through: &mut u64) {
    let (state, history) = (run.state(), run.core.services.history());
    let numbers = std::mem::replace(through, state.last_event_number()) + 1..=*through;
    for old in Vec::from_iter(state.automation_marks(&run.id).filter(|_| !numbers.is_empty())) {
        let MarkValue::Verdict { due, late_until, outcome: Outcome::Missing | Outcome::Unknown } = old.value else {
            continue;
        };
        let Some(user) = flotilla_auth::name::username(&old.subject).ok().and_then(|name| state.user(&name)) else {
            continue;
        };
        let range = (due..late_until, numbers.clone());
        let found =
            Evidence::gather(&history, &state, (&automation.spec, user), range).await.verdict(user, due..late_until);
        if found.outcome == Outcome::OnTime {
            let (outcome, subject) = (Outcome::Late, &old.subject);
            let came = history.get(&state, found.job).await.map(|event| digest::time(automation, event.wall.0));
            let reason = came.map(|time| format!("it came at {time}")).unwrap_or_default();
            let report = OutcomeReport { outcome, due, reason, ..found };
            mark(run, subject, Some(MarkValue::Verdict { due, late_until, outcome }), Some(report)).await;
        }
    }
}

/// Fires for the users and folders that have reached a threshold, and forgets those that have recovered.
async fn walk(run: &Run, automation: Arc<Automation>) {
    let state = run.state();
    let changes = tokio::task::spawn_blocking(move || {
        let id = automation.id();
        let mut recovered = BTreeSet::from_iter(state.automation_marks(&id).map(|mark| mark.subject.clone()));
        let mut fired = Vec::new();
        for found in thresholds::findings(&state, &automation.spec, wall_time().0) {
            recovered.remove(&found.subject);
            let value = Some(MarkValue::Fired(found.occasion));
            let is_new = found.report.is_some() && state.automation_mark(&id, &found.subject) != value.as_ref();
            fired.extend((is_new && fired.len() < MAX_CHANGES).then_some((found.subject, value, found.report)));
        }
        fired.extend(recovered.into_iter().take(MAX_CHANGES).map(|subject| (subject, None, None)));
        fired
    });
    for (subject, value, report) in changes.await.unwrap_or_default() {
        mark(run, &subject, value, report).await;
    }
}
