//! Queues, claims and ends the jobs of automations (protocol section 23).

mod job_sets;

use self::job_sets::{add, take};
use super::{Scope, account, open_session, validate};
use crate::JobState::{GivenUp, Pending};
use crate::command::{AutomationCommand, AutomationStep, MAX_JOBS, OpenSession, QueueStep};
use crate::event::EventKind;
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
            if *queue == Queue::Removed || run.runner.is_some_and(|(node, epoch)| scope.state.epoch_alive(node, epoch))
            {
                return Err(overtaken());
            }
            scope.put(QueueState { runner: sender, ..run });
        }
        AutomationStep::Run(queue, step) => {
            let run =
                Some(scope.state.queue(automation, *queue)).filter(|run| sender.is_some() && run.runner == sender);
            let mut run = run.ok_or_else(overtaken)?;
            run_step(scope, automation, &mut run, step)?;
            scope.put(run);
        }
        AutomationStep::Rewritten { from, to } => follow_rewrite(scope, id, *from, *to),
        AutomationStep::Resend(jobs) => reopen(scope, automation, jobs, Outcome::Resent)?,
        AutomationStep::Dismiss(jobs) => reopen(scope, automation, jobs, Outcome::Dismissed)?,
    }
    Ok(CommandOutput::Revision(scope.index))
}

fn follow_rewrite(scope: &mut Scope<'_>, id: &AutomationId, from: u64, to: u64) {
    let state = &*scope.state;
    let inode_of = |job: u64| {
        let of_event = || Some(version_in(&state.history.window.get(&job)?.details)?.inode);
        state.delivered(id, job).rewritten_as.or_else(of_event)
    };
    let job =
        state.jobs(id, Queue::Files, Pending).rev().take(SUPERSEDED_WITHIN).find(|job| inode_of(*job) == Some(from));
    if let Some(job) = job {
        let value = MarkValue::Delivered(Delivered { rewritten_as: Some(to), ..state.delivered(id, job) });
        scope.put(AutomationMark { id: id.clone(), subject: job.to_string(), value });
    }
}

fn overtaken() -> Refusal {
    validate::invalid("automation", "another node runs it")
}

fn run_step(
    scope: &mut Scope<'_>,
    automation: &Automation,
    run: &mut QueueState,
    step: &QueueStep,
) -> Result<(), Refusal> {
    match step {
        QueueStep::Release => run.runner = None,
        QueueStep::Advance(through) => run.through = run.through.max(*through),
        QueueStep::Problem(text) => run.problem = validate::shortened(text, 512),
        QueueStep::Mark { subject, value, report } => {
            if !is_news(scope.state.automation_mark(&run.id, subject), value.as_ref()) {
                return Ok(());
            }
            match value.clone() {
                Some(value) => scope.put(AutomationMark { id: run.id.clone(), subject: subject.clone(), value }),
                None => _ = scope.remove::<AutomationMark>(&(run.id.clone(), subject.clone())),
            }
            report.iter().for_each(|report| record(scope, automation, run, OutcomeReport::clone(report)));
        }
        QueueStep::Finish { jobs, .. } if jobs.len() > MAX_JOBS => return Err(validate::invalid("jobs", "too many")),
        QueueStep::Finish { jobs, report } => {
            let jobs = take(scope, &run.id, run.queue, Pending, jobs);
            let Some(&job) = jobs.first() else { return Ok(()) };
            run.problem.clear();
            if report.outcome.is_failure() {
                add(scope, &run.id, run.queue, GivenUp, &jobs);
            } else {
                forget_progress(scope, &run.id, run.queue, &jobs);
            }
            if report.outcome == Outcome::Mailed {
                run.through = scope.wall.0;
            }
            record(
                scope,
                automation,
                run,
                OutcomeReport { job, count: jobs.len() as u64, ..OutcomeReport::clone(report) },
            );
        }
    }
    Ok(())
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

fn forget_progress(scope: &mut Scope<'_>, id: &AutomationId, queue: Queue, jobs: &[u64]) {
    for job in jobs.iter().filter(|_| queue == Queue::Files) {
        scope.beside_budget(|scope| scope.remove::<AutomationMark>(&(id.clone(), job.to_string())));
    }
}

/// Adds an outcome to the history, and queues the notices that it needs.
fn record(scope: &mut Scope<'_>, automation: &Automation, run: &mut QueueState, report: OutcomeReport) {
    let is_silent = report.outcome == Outcome::OnTime || matches!(run.queue, Queue::Call | Queue::Mail);
    emit(scope, automation, report);
    let number = scope.state.last_event_number();
    run.recent.insert(0, number);
    run.recent.truncate(MAX_RECENT);
    for queue in automation.spec.notice_queues().filter(|_| !is_silent) {
        enqueue(scope, automation, queue, number);
    }
}

fn emit(scope: &mut Scope<'_>, automation: &Automation, report: OutcomeReport) {
    let report = Box::new(OutcomeReport { reason: validate::shortened(&report.reason, 512), ..report });
    let fact = EventKind::Automation { name: automation.name.clone(), report };
    scope.event_with(fact, automation.spec.owner.as_ref(), Vec::new());
}

fn enqueue(scope: &mut Scope<'_>, automation: &Automation, queue: Queue, job: u64) {
    if !add(scope, &automation.id(), queue, Pending, &[job]) {
        let (outcome, reason) = (Outcome::Undelivered, "too many jobs are owed".into());
        let report = OutcomeReport { outcome, job, count: 1, reason, ..OutcomeReport::default() };
        scope.beside_budget(|scope| emit(scope, automation, report));
    }
}

/// Resends or dismisses given-up jobs.
fn reopen(scope: &mut Scope<'_>, automation: &Automation, wanted: &[u64], outcome: Outcome) -> Result<(), Refusal> {
    let id = &automation.id();
    let all = Queue::WITH_JOBS.map(|queue| Vec::from_iter(scope.state.jobs(id, queue, GivenUp)));
    if let Some(job) = wanted.iter().find(|job| all.iter().all(|jobs| jobs.binary_search(job).is_err())) {
        return Err(Refusal::NameNotFound { name: format!("given-up job {job}") });
    }
    let mut count = 0;
    for (queue, all) in Queue::WITH_JOBS.into_iter().zip(&all) {
        let jobs = take(scope, id, queue, GivenUp, if wanted.is_empty() { all } else { wanted });
        count += jobs.len() as u64;
        if outcome == Outcome::Resent {
            add(scope, id, queue, Pending, &jobs);
        } else {
            forget_progress(scope, id, queue, &jobs);
        }
    }
    if count > 0 {
        emit(scope, automation, OutcomeReport { outcome, count, ..OutcomeReport::default() });
    }
    Ok(())
}

/// Queues a job for each automation that the event `number` matches.
pub(super) fn file_event(scope: &mut Scope<'_>, number: u64, event: &FileEvent, details: &[event::Detail]) {
    for automation in scope.state.automations_of(event, details).iter().filter(|row| !row.spec.trigger.is_timed()) {
        let has_files = automation.spec.destinations().next().is_some();
        let notices = automation.spec.notice_queues().filter(|_| !has_files);
        for queue in notices.chain(has_files.then_some(Queue::Files)) {
            let superseded = superseded(scope.state, automation, queue, number);
            take(scope, &automation.id(), queue, Pending, superseded.as_slice());
            forget_progress(scope, &automation.id(), queue, superseded.as_slice());
            enqueue(scope, automation, queue, number);
        }
    }
}

/// Returns the waiting job whose place the event `number` takes.
fn superseded(state: &State, automation: &Automation, queue: Queue, number: u64) -> Option<u64> {
    let (id, spec, event) = (automation.id(), &automation.spec, |number| state.history.window.get(&number));
    let (later, begun) =
        (event(number)?, if queue == Queue::Files { state.queue(automation, queue).through } else { 0 });
    let newest = state.jobs(&id, queue, Pending).rev().take(SUPERSEDED_WITHIN).map_while(event);
    let mut waiting = newest.take_while(|earlier| earlier.number > begun && later.wall.0 < spec.due_at(earlier));
    waiting.find(|earlier| spec.supersedes(later, earlier)).map(|earlier| earlier.number)
}

/// Queues a job for the newest event, which says that events of this session may be missing.
pub(super) fn events_in_doubt(scope: &mut Scope<'_>, session: &Session) {
    let is_own_job = session.protocol == AutomationSpec::PROTOCOL;
    let Some(user) = scope.state.users.get(&session.username).filter(|_| !is_own_job) else { return };
    // A session without a slot is a retention run, which only removes.
    let can_fire =
        |spec: &AutomationSpec| session.slots > 0 && !spec.trigger.is_timed() || spec.trigger == Trigger::Delete;
    let near = scope.state.automations_near(user).filter(|row| can_fire(&row.spec) && row.spec.selects(user));
    let number = scope.state.last_event_number();
    for automation in Vec::from_iter(near.cloned()) {
        enqueue(scope, &automation, Queue::Files, number);
    }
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
    let (id, state) = (&removed.id, &*scope.state);
    let sets = Queue::WITH_JOBS.into_iter().flat_map(|queue| [(queue, Pending), (queue, GivenUp)]);
    let blocks = sets.flat_map(|(queue, jobs)| state.job_blocks_of(id, queue, jobs));
    let blocks = Vec::from_iter(blocks.take(SWEEP_SLICE).map(|block| block.key()));
    let marks = Vec::from_iter(state.automation_marks(id).take(SWEEP_SLICE - blocks.len()).map(|mark| mark.key()));
    if blocks.is_empty() && marks.is_empty() {
        Queue::ALL
            .into_iter()
            .chain([Queue::Removed])
            .for_each(|queue| _ = scope.remove::<QueueState>(&(queue, id.clone())));
    }
    blocks.iter().for_each(|key| _ = scope.remove::<JobBlock>(key));
    marks.iter().for_each(|key| _ = scope.remove::<AutomationMark>(key));
}

impl State {
    /// Disables the automations of a restored cluster, and gives up their jobs. The saved cluster may have done those.
    pub(crate) fn stop_automations(&mut self) {
        let stopped = |row: &Automation| AutomationSpec { is_disabled: true, ..row.spec.clone() };
        self.automations = self.automations.rewritten(|row| Some(Automation { spec: stopped(row), ..row.clone() }));
        self.queue_states = self.queue_states.rewritten(|run| Some(QueueState { runner: None, ..run.clone() }));
        for block in std::mem::take(&mut self.job_blocks).rows() {
            let key = (block.key.0.clone(), block.key.1, GivenUp, block.key.3);
            let bits = block.bits | self.job_blocks.get(&key).map_or(0, |other| other.bits);
            table::restore(self, JobBlock { key, bits });
        }
    }
}
