//! Fires the triggers that no event does: deadlines, quotas and expiry.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::Search;
use flotilla_model::command::QueueStep;
use flotilla_model::event::EventKind;
use flotilla_model::{
    Automation, AutomationMark, Deadline, MarkValue, Outcome, OutcomeReport, State, Status, Trigger, User, WallTime,
};
use tokio::time::{Instant, sleep};

use super::deadline::{due_times, late_period, missed_period, window, zone};
use super::evidence::{Evidence, period_of};
use super::run::Run;
use super::setbacks::Setback;
use super::{digest, thresholds};
use crate::events::file_trail::filter_for;
use crate::rules::wall_time;

const TICK: Duration = Duration::from_secs(2);
/// The time between two checks of quotas and expiry. An upload counts once its node has reported it, which is at the
/// latest when its session ends.
const WALK_INTERVAL: Duration = Duration::from_secs(60);
/// The number of ticks after which a late file counts. Its user may take it back at once.
const SETTLING_TICKS: usize = 2;
/// The most due times that are judged after an outage, or after a restore has stopped the automation. Older ones get
/// one report for all.
const MAX_OVERDUE: usize = 31;
/// The most users that fire or recover in one walk.
const MAX_CHANGES: usize = 1_000;
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest wait for the renewal that records a jump. Only the runner's own clock may have jumped.
const JUMP_TIMEOUT: Duration = Duration::from_secs(20);
const EVENTS_PER_PAGE: usize = 1_000;
/// The subject of a verdict that concerns no single user.
const NOBODY: &str = "";

pub(super) async fn work(run: &Run) {
    let mut walked = None;
    let mut searched_through = 0;
    let mut last_events = VecDeque::from([0; SETTLING_TICKS]);

    while let Some((automation, queue)) = run.current() {
        if let Trigger::Missing(deadline) = &automation.spec.trigger {
            if run.state().is_misdated(queue.through, wall_time()) {
                rewind(run).await;
                sleep(TICK).await;
                continue;
            }

            last_events.push_back(run.state().last_event_number());
            let settled_through = last_events.pop_front().unwrap_or(0);
            if settled_through > searched_through {
                find_late(run, &automation, searched_through, settled_through).await;
                searched_through = settled_through;
            }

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

/// Returns the marks of verdicts and thresholds. The others belong to the automation's mails.
fn own_marks(run: &Run, state: &State) -> Vec<Arc<AutomationMark>> {
    let marks = state.automation_marks(&run.id);
    marks.filter(|mark| matches!(mark.value, MarkValue::Verdict { .. } | MarkValue::Fired(_))).cloned().collect()
}

/// Withdraws the verdicts that lie in the future, so that those deadlines are judged at their time. If the clock turns
/// out to be behind, [`judge`] takes them from the history again.
async fn rewind(run: &Run) {
    let through = wall_time().0.saturating_sub(2 * Deadline::JUDGE_DELAY_MS);
    for old in own_marks(run, &run.state()) {
        let is_premature = matches!(old.value, MarkValue::Verdict { due, .. } if due > through);
        if is_premature && !mark(run, &old.subject, None, None).await {
            return;
        }
    }
    run.step(QueueStep::Rewind(through)).await;
}

/// Judges the due times after `through` that have passed, and returns whether there were any.
async fn judge_overdue(run: &Run, automation: &Automation, deadline: &Deadline, through: u64) -> bool {
    let now = wall_time().0;
    if zone(&deadline.zone).is_none() {
        if run.state().automation_mark(&run.id, NOBODY).is_none() {
            let reason = format!("node {} lacks the time zone {}: install tzdata", run.lease.node(), deadline.zone);
            report_unjudged(run, now, reason).await;
        }
        return false;
    }

    let overdue = Vec::from_iter(due_times(deadline, through).take_while(|due| due + Deadline::JUDGE_DELAY_MS <= now));
    if overdue.is_empty() || run.core.services.cluster.barrier(BARRIER_TIMEOUT).await.is_err() {
        return false;
    }

    await_record_of_jump(run).await;
    let undone = Setback::last_if_undone(&run.core.services.history(), &run.state()).await;
    let setback_after = |due: u64| undone.as_ref().filter(|setback| setback.follows(due + Deadline::JUDGE_DELAY_MS));

    let (dropped, overdue) = overdue.split_at(overdue.len().saturating_sub(MAX_OVERDUE));
    let dropped = Vec::from_iter(dropped.iter().filter(|due| setback_after(**due).is_none()));
    if let Some(&&last) = dropped.last() {
        report_unjudged(run, last, format!("{} due times are too long ago to be judged", dropped.len())).await;
    }
    for &due in overdue {
        if !judge(run, automation, deadline, due, setback_after(due)).await {
            break;
        }
    }
    true
}

/// Waits until the state knows of a jump of the clock, because that jump may undo a setback.
async fn await_record_of_jump(run: &Run) {
    let end = Instant::now() + JUMP_TIMEOUT;
    while run.state().has_unrecorded_jump(wall_time()) && Instant::now() < end {
        sleep(TICK / 10).await;
    }
}

async fn report_unjudged(run: &Run, due: u64, reason: String) {
    let verdict = MarkValue::Verdict { due, late_until: due, outcome: Outcome::Unknown };
    mark(run, NOBODY, Some(verdict), Some(OutcomeReport { due, reason, ..OutcomeReport::default() })).await;
}

/// Judges one due time for all selected users. Returns `false` if the run or the automation has changed meanwhile.
///
/// `undone` is a wrong setback that has made the due time come again. The verdicts from before it stand.
async fn judge(run: &Run, automation: &Automation, deadline: &Deadline, due: u64, undone: Option<&Setback>) -> bool {
    let state = run.state();
    let history = run.core.services.history();
    let late_until = late_period(deadline, due).end;

    let existed = |user: &&Arc<User>| user.created_at < due || state.is_misdated(user.created_at, wall_time());
    let users = Vec::from_iter(state.users_selected_by(&automation.spec).filter(existed));
    for user in &users {
        if let Some(setback) = undone {
            if let Some(outcome) = verdict_before(run, automation, user, due, setback.number).await {
                if !mark(run, user.username.as_str(), Some(MarkValue::Verdict { due, late_until, outcome }), None).await
                {
                    return false;
                }
                continue;
            }

            // The deadline was not in force yet.
            if due < automation.updated_at {
                continue;
            }
        }

        let last = state.automation_mark(&run.id, user.username.as_str());
        let missed = missed_period(last).filter(|missed| missed.start < due);
        let period = period_of(deadline, due, missed.as_ref());
        let evidence =
            Evidence::gather(&history, &state, &automation.spec, user, period, 1..=state.last_event_number()).await;

        let report = evidence.verdict(deadline, due, missed.as_ref()).await;
        let report = qualified(run, automation, report, window(deadline, due).start);
        let report = unless_repeated(user, last, report);
        let outcome = report.as_ref().map_or(Outcome::Dismissed, |report| report.outcome);
        let verdict = MarkValue::Verdict { due, late_until, outcome };

        let is_current = run.current().is_some_and(|(now, _)| now.revision == automation.revision);
        if !is_current || !mark(run, user.username.as_str(), Some(verdict), report).await {
            return false;
        }
    }
    if users.is_empty() && undone.is_none() {
        report_unjudged(run, due, "the automation selects no user".into()).await;
    }

    let judged = BTreeSet::from_iter(users.iter().map(|user| user.username.as_str()));
    for old in own_marks(run, &state) {
        if !judged.contains(old.subject.as_str()) && (old.subject != NOBODY || !users.is_empty()) {
            mark(run, &old.subject, None, None).await;
        }
    }
    run.step(QueueStep::Advance(due)).await
}

/// Returns the last outcome of a user's due time that the history has before the event `number`.
async fn verdict_before(run: &Run, automation: &Automation, user: &User, due: u64, number: u64) -> Option<Outcome> {
    let state = run.state();
    let history = run.core.services.history();
    let mut filter = filter_for(user, b"", &["automation_fired"]);
    filter.from_time = due;

    let mut search = Search { filter, numbers: 1..=number, newest_first: true, limit: EVENTS_PER_PAGE };
    while !search.numbers.is_empty() {
        let page = history.search(&state, search.clone()).await;
        for event in page.events.iter().filter(|event| event.index >= automation.incarnation.max(user.incarnation)) {
            if let EventKind::Automation { name, report } = &event.fact
                && *name == automation.name
                && report.due == due
            {
                return Some(report.outcome);
            }
        }
        search.numbers = page.rest;
    }
    None
}

/// A user who cannot log in is reported at its first missed deadline only.
fn unless_repeated(user: &User, last: Option<&MarkValue>, mut report: OutcomeReport) -> Option<OutcomeReport> {
    let is_shut_out = user.status != Status::Enabled || user.expired(WallTime(report.due));
    if report.outcome != Outcome::Missing || !is_shut_out {
        return Some(report);
    }
    if matches!(last, Some(MarkValue::Verdict { outcome: Outcome::Missing | Outcome::Dismissed, .. })) {
        return None;
    }

    let separator = if report.reason.is_empty() { "" } else { "; " };
    report.reason += &format!("{separator}the user is disabled or expired, and is not reported again meanwhile");
    Some(report)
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

/// Reports the files that have come after their deadline, among the events after `searched` and through `settled`.
async fn find_late(run: &Run, automation: &Automation, searched: u64, settled: u64) {
    let state = run.state();
    let history = run.core.services.history();

    for old in own_marks(run, &state) {
        let MarkValue::Verdict { due, late_until, outcome: Outcome::Missing | Outcome::Unknown } = old.value else {
            continue;
        };
        let Some(user) = flotilla_auth::name::username(&old.subject).ok().and_then(|name| state.user(&name)) else {
            continue;
        };

        let numbers = searched + 1..=state.last_event_number();
        let evidence = Evidence::gather(&history, &state, &automation.spec, user, due..late_until, numbers).await;
        let Some(late) = evidence.late_file(&(due..late_until)).await.filter(|it| it.number <= settled) else {
            continue;
        };

        let report = OutcomeReport {
            outcome: Outcome::Late,
            username: Some(user.username.clone()),
            job: late.number,
            due,
            path: late.path.clone(),
            reason: format!("it came at {}", digest::time(automation, late.at_ms)),
            ..OutcomeReport::default()
        };
        let verdict = MarkValue::Verdict { due, late_until, outcome: Outcome::Late };
        mark(run, &old.subject, Some(verdict), Some(report)).await;
    }
}

/// Fires for the users and folders that have reached a threshold, and forgets those that have recovered.
async fn walk(run: &Run, automation: Arc<Automation>) {
    let state = run.state();
    let marks = own_marks(run, &state);
    let changes = tokio::task::spawn_blocking(move || {
        let id = automation.id();
        let mut recovered = BTreeSet::from_iter(marks.iter().map(|mark| mark.subject.clone()));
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
