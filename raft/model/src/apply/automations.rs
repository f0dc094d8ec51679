//! Queues, claims and ends the jobs of automations (protocol section 23).

mod arrivals;
mod downloads;
mod job_sets;
mod operator;
mod pending_files;
mod places;
mod restore;

pub(super) use self::arrivals::{events_in_doubt, file_event, file_found};
pub(super) use self::downloads::count_download;
use self::job_sets::{add, take};
use super::{Scope, account, open_session, validate};
use crate::JobState::{GivenUp, Pending, Stuck};
use crate::command::{AutomationCommand, AutomationStep, MAX_JOBS, MAX_STEPS, OpenSession, QueueStep};
use crate::event::{Detail, EventKind};
use crate::level::ORDERED_JOBS;
use crate::table::Row;
use crate::*;

/// The number of events that a queue lists as its last.
const MAX_RECENT: usize = 10;
/// The maximum number of a removed automation's rows that are deleted after one log entry.
const SWEEP_SLICE: usize = 256;

pub(super) fn apply(
    scope: &mut Scope<'_>,
    sender: CommandId,
    AutomationCommand { id, step }: &AutomationCommand,
) -> Reply {
    let missing = || Refusal::NameNotFound { name: format!("automation {}", id.0) };
    let automation = &*scope.state.automation(id).cloned().ok_or_else(missing)?;
    let sender = if let CommandId::Node { node, epoch, .. } = sender { Some((node, epoch)) } else { None };

    match step {
        AutomationStep::Claim(queue) => {
            let run = scope.state.queue(automation, *queue);
            let has_runner = run.runner.is_some_and(|(node, epoch)| scope.state.epoch_alive(node, epoch));
            if *queue == Queue::Removed || has_runner {
                return Err(overtaken());
            }
            scope.put(QueueState { runner: sender, ..run });
        }
        AutomationStep::Run(queue, step) => run_steps(scope, automation, sender, *queue, std::slice::from_ref(step))?,
        AutomationStep::RunAll(queue, steps) => run_steps(scope, automation, sender, *queue, steps)?,
        AutomationStep::Rewritten { from, to } => follow_rewrite(scope, id, *from, *to),
        AutomationStep::Resend(jobs) => return operator::resend(scope, automation, jobs),
        AutomationStep::Dismiss(jobs) => return operator::dismiss(scope, automation, jobs),
        AutomationStep::File { job, step } => pending_files::step(scope, id, *job, *step)?,
        AutomationStep::Stuck { queue, report } => report_stuck(scope, automation, *queue, report),
        AutomationStep::QueueFiles(reports) => arrivals::queue_existing(scope, automation, reports)?,
    }
    Ok(CommandOutput::Revision(scope.index))
}

fn follow_rewrite(scope: &mut Scope<'_>, id: &AutomationId, from: u64, to: u64) {
    let state = &*scope.state;
    let inode_of = |job: u64| {
        let of_row = state.pending_file(id, job).map(|file| file.version.inode);
        let of_event = || Some(version_in(&state.history.window.get(&job)?.details)?.inode);
        of_row.or(state.delivered(id, job).rewritten_as).or_else(of_event)
    };
    let mut newest = state.jobs(id, Queue::Files, Pending).rev().take(SUPERSEDED_WITHIN);
    let Some(job) = newest.find(|job| inode_of(*job) == Some(from)) else { return };
    drop(newest);

    let done = Delivered { rewritten_as: Some(to), ..state.delivered(id, job) };
    let value = MarkValue::of_progress(done, state.publication(id, job).cloned());
    scope.put(AutomationMark { id: id.clone(), subject: job.to_string(), value });
    pending_files::rewritten(scope, id, job, to);
}

fn overtaken() -> Refusal {
    validate::invalid("automation", "another node runs it")
}

/// Takes all steps of a queue's runner, or none.
fn run_steps(
    scope: &mut Scope<'_>,
    automation: &Automation,
    sender: Option<(NodeId, Epoch)>,
    queue: Queue,
    steps: &[QueueStep],
) -> Result<(), Refusal> {
    let mut run = scope.state.queue(automation, queue);
    if sender.is_none() || run.runner != sender {
        return Err(overtaken());
    }

    let is_too_large = |step: &QueueStep| matches!(step, QueueStep::Finish { jobs, .. } if jobs.len() > MAX_JOBS);
    if steps.len() > MAX_STEPS || steps.iter().any(is_too_large) {
        return Err(validate::invalid("jobs", "too many"));
    }

    for step in steps {
        run_step(scope, automation, &mut run, step);
    }
    scope.put(run);
    Ok(())
}

fn run_step(scope: &mut Scope<'_>, automation: &Automation, run: &mut QueueState, step: &QueueStep) {
    match step {
        QueueStep::Release => run.runner = None,
        QueueStep::Advance(through) => run.through = run.through.max(*through),
        QueueStep::Rewind(through) => run.through = run.through.min(*through),
        QueueStep::Problem(text) => run.problem = validate::shortened(text, 512),
        QueueStep::Mark { subject, value, report } => set_mark(scope, automation, run, subject, value, report),
        QueueStep::Finish { jobs, report } => finish(scope, automation, run, jobs, report),
        QueueStep::Begin(job) => pending_files::begin(scope, &run.id, *job),
        QueueStep::Drop(job) => {
            run.problem.clear();
            drop_job(scope, &run.id, *job);
        }
        QueueStep::ForgetFile(job) => {
            if scope.state.has_job(&run.id, Queue::Files, GivenUp, *job) {
                pending_files::remove(scope, &run.id, *job);
            }
        }
    }
}

fn set_mark(
    scope: &mut Scope<'_>,
    automation: &Automation,
    run: &mut QueueState,
    subject: &str,
    value: &Option<MarkValue>,
    report: &Option<Box<OutcomeReport>>,
) {
    if !is_news(scope.state.automation_mark(&run.id, subject), value.as_ref()) {
        return;
    }

    if let (Some(progress @ (MarkValue::Delivered(_) | MarkValue::Publishing(..))), Ok(job)) = (value, subject.parse())
        && scope.state.feature_level() >= ORDERED_JOBS
    {
        return set_progress(scope, &run.id, job, progress.clone());
    }

    match value.clone() {
        Some(value) => scope.put(AutomationMark { id: run.id.clone(), subject: subject.to_owned(), value }),
        None => _ = scope.remove::<AutomationMark>(&(run.id.clone(), subject.to_owned())),
    }
    if let Some(report) = report {
        record(scope, automation, run, OutcomeReport::clone(report), Vec::new());
    }
}

/// Records what an attempt has done, for its job or for the one that has superseded it.
fn set_progress(scope: &mut Scope<'_>, id: &AutomationId, job: u64, value: MarkValue) {
    let Some(heir) = scope.state.heir_of(id, job) else { return };
    if matches!(value, MarkValue::Publishing(..)) {
        pending_files::begin(scope, id, job);
    }
    scope.put(AutomationMark { id: id.clone(), subject: heir.to_string(), value });
}

/// Returns whether a mark says something new. Each due time is judged once, and can then become late.
fn is_news(old: Option<&MarkValue>, new: Option<&MarkValue>) -> bool {
    match (old, new) {
        (Some(MarkValue::Verdict { due: judged, outcome: was, .. }), Some(MarkValue::Verdict { due, outcome, .. })) => {
            let is_open = matches!(was, Outcome::Missing | Outcome::Unknown);
            due > judged || due == judged && is_open && *outcome == Outcome::Late
        }
        _ => old != new,
    }
}

/// Ends pending jobs with one outcome.
fn finish(scope: &mut Scope<'_>, automation: &Automation, run: &mut QueueState, jobs: &[u64], report: &OutcomeReport) {
    let id = automation.id();
    let file = match jobs {
        [job] => scope.state.pending_file(&id, *job).cloned(),
        _ => None,
    };
    if let ([job], Outcome::Copied) = (jobs, report.outcome)
        && scope.state.feature_level() >= ORDERED_JOBS
        && scope.state.heir_of(&id, *job) != Some(*job)
    {
        let done = Delivered { copy: Some(report.copied_to.clone()), ..Delivered::default() };
        return set_progress(scope, &id, *job, MarkValue::Delivered(done));
    }
    if file.as_ref().is_some_and(|file| file.is_delivered) {
        return;
    }

    let jobs = take(scope, &id, run.queue, Pending, jobs);
    let Some(&job) = jobs.first() else { return };
    take(scope, &id, run.queue, Stuck, &jobs);
    run.problem.clear();

    if report.outcome.is_failure() {
        add(scope, &id, run.queue, GivenUp, &jobs);
    } else {
        forget_progress(scope, &id, run.queue, &jobs);
    }
    // The doubt is reported now, so a resend delivers the file anew.
    if report.outcome == Outcome::Unknown && scope.state.publication(&id, job).is_some() {
        let value = MarkValue::Delivered(scope.state.delivered(&id, job));
        scope.put(AutomationMark { id: id.clone(), subject: job.to_string(), value });
    }
    if report.outcome == Outcome::Mailed {
        run.through = scope.wall.0;
    }

    if let Some(file) = file.as_deref().filter(|_| run.queue == Queue::Files) {
        if matches!(report.outcome, Outcome::Gone | Outcome::Replaced) {
            pending_files::remove(scope, &id, job);
        } else if !report.outcome.is_failure() && pending_files::is_last_user_of_kept(scope.state, file) {
            add(scope, &id, Queue::Files, Pending, &jobs);
            pending_files::put(scope, PendingFile { is_delivered: true, loss: Loss::Name, ..file.clone() });
        }
    }
    pending_files::release(scope, &id, &jobs);

    let report = OutcomeReport { job, count: jobs.len() as u64, ..report.clone() };
    let details = Vec::from_iter(file.map(|file| Detail::Version(file.version)));
    record(scope, automation, run, report, details);
}

/// Ends a job in all queues, without an outcome.
fn drop_job(scope: &mut Scope<'_>, id: &AutomationId, job: u64) {
    for queue in Queue::WITH_JOBS {
        for state in JobState::ALL {
            take(scope, id, queue, state, &[job]);
        }
    }
    forget_progress(scope, id, Queue::Files, &[job]);
    pending_files::remove(scope, id, job);
}

fn forget_progress(scope: &mut Scope<'_>, id: &AutomationId, queue: Queue, jobs: &[u64]) {
    for job in jobs.iter().filter(|_| queue == Queue::Files) {
        scope.beside_budget(|scope| scope.remove::<AutomationMark>(&(id.clone(), job.to_string())));
    }
}

/// Reports a stuck job once. The notice of a stuck notice takes the other queue.
fn report_stuck(scope: &mut Scope<'_>, automation: &Automation, queue: Queue, report: &OutcomeReport) {
    let id = automation.id();
    let job = report.job;

    // An outage of a receiver or of the mail server holds up all of its jobs, and one notice says so.
    let is_reported = match queue {
        Queue::Files => scope.state.has_job(&id, queue, Stuck, job),
        _ => scope.state.jobs(&id, queue, Stuck).next().is_some(),
    };
    if is_reported || !scope.state.has_job(&id, queue, Pending, job) {
        return;
    }
    add(scope, &id, queue, Stuck, &[job]);

    let details = Vec::from_iter(scope.state.pending_file(&id, job).map(|file| Detail::Version(file.version)));
    let report = OutcomeReport { outcome: Outcome::Stuck, count: 1, ..report.clone() };
    let queues = notice_queues(scope.state, automation, &report);
    emit(scope, automation, report, details);

    let number = scope.state.last_event_number();
    for other in queues.into_iter().filter(|other| *other != queue) {
        enqueue(scope, automation, other, number);
    }
}

/// Adds an outcome to the history, and queues the notices that it needs.
fn record(
    scope: &mut Scope<'_>,
    automation: &Automation,
    run: &mut QueueState,
    report: OutcomeReport,
    details: Vec<Detail>,
) {
    let is_silent = report.outcome == Outcome::OnTime || matches!(run.queue, Queue::Call | Queue::Mail);
    let queues = notice_queues(scope.state, automation, &report);
    emit(scope, automation, report, details);

    let number = scope.state.last_event_number();
    run.recent.insert(0, number);
    run.recent.truncate(MAX_RECENT);

    for queue in queues.into_iter().filter(|_| !is_silent) {
        enqueue(scope, automation, queue, number);
    }
}

/// Returns the queues in which an outcome has somebody to tell.
fn notice_queues(state: &State, automation: &Automation, report: &OutcomeReport) -> Vec<Queue> {
    let mails_only_user = automation.spec.mail.iter().all(|address| address == AutomationSpec::THE_USER);
    let lacks_recipient = mails_only_user && report.is_for_operators() && state.feature_level() >= ORDERED_JOBS;
    automation.spec.notice_queues().filter(|queue| *queue != Queue::Mail || !lacks_recipient).collect()
}

fn emit(scope: &mut Scope<'_>, automation: &Automation, report: OutcomeReport, mut details: Vec<Detail>) {
    details.extend(places::of_outcome(scope.state, &report));

    let report = Box::new(OutcomeReport { reason: validate::shortened(&report.reason, 512), ..report });
    let fact = EventKind::Automation { name: automation.name.clone(), report };
    scope.event_with(fact, automation.spec.owner.as_ref(), details);
}

/// Adds a pending job, and returns whether there was room.
fn enqueue(scope: &mut Scope<'_>, automation: &Automation, queue: Queue, job: u64) -> bool {
    if add(scope, &automation.id(), queue, Pending, &[job]) {
        return true;
    }

    let reason = "too many jobs are owed".into();
    let report = OutcomeReport { outcome: Outcome::Undelivered, job, count: 1, reason, ..OutcomeReport::default() };
    scope.beside_budget(|scope| emit(scope, automation, report, Vec::new()));
    false
}

fn resend(scope: &mut Scope<'_>, id: &AutomationId, queue: Queue, jobs: &[u64]) -> u64 {
    let jobs = take(scope, id, queue, GivenUp, jobs);
    add(scope, id, queue, Pending, &jobs);

    // The operator wants the file as it is, even if its rewriting has never finished.
    for job in &jobs {
        if let Some(file) = scope.state.pending_file(id, *job).filter(|file| file.is_placeholder) {
            pending_files::put(scope, PendingFile { is_placeholder: false, ..PendingFile::clone(file) });
        }
    }
    jobs.len() as u64
}

/// Opens the session in which a user's files are copied or moved.
pub(super) fn open_session(scope: &mut Scope<'_>, id: SessionId, command: &OpenSession) -> Reply {
    let username = command.username.clone();
    let user = scope.state.user(&username).filter(|user| user.incarnation == command.incarnation).cloned();
    let user = user.ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
    if scope.state.move_stops_retention(&username) {
        return Err(MoveRefusal::Moving { username }.into());
    }
    account::may_open(scope.state, user.account, id.node, id.epoch)?;
    Ok(open_session::open_without_slot(scope, id, command, &user))
}

/// Deletes a batch of the rows that a removed automation has left.
pub(super) fn sweep(scope: &mut Scope<'_>) {
    let Some(removed) = scope.state.queue_states.first().filter(|run| run.queue == Queue::Removed).cloned() else {
        return;
    };
    let id = &removed.id;
    let state = &*scope.state;

    let sets = Queue::WITH_JOBS.into_iter().flat_map(|queue| JobState::ALL.map(|jobs| (queue, jobs)));
    let blocks = sets.flat_map(|(queue, jobs)| state.job_blocks_of(id, queue, jobs));
    let blocks = Vec::from_iter(blocks.take(SWEEP_SLICE).map(|block| block.key()));
    let marks = Vec::from_iter(state.automation_marks(id).take(SWEEP_SLICE - blocks.len()).map(|mark| mark.key()));
    let files = Vec::from_iter(state.pending_files_of(id).take(SWEEP_SLICE).map(|file| file.job));

    if blocks.is_empty() && marks.is_empty() && files.is_empty() {
        for queue in Queue::ALL.into_iter().chain([Queue::Removed]) {
            scope.remove::<QueueState>(&(queue, id.clone()));
        }
    }
    for key in &blocks {
        scope.remove::<JobBlock>(key);
    }
    for key in &marks {
        scope.remove::<AutomationMark>(key);
    }
    for job in files {
        pending_files::remove(scope, id, job);
    }
}
