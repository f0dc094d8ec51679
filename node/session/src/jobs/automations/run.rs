//! One node's turn as the runner of a queue (protocol rule 23.2).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{ChainedEvent, Search, text};
use flotilla_cluster::{Lease, RetriedCommand, RetryPolicy};
use flotilla_model::command::{AutomationCommand, AutomationStep, QueueStep};
use flotilla_model::event::EventKind;
use flotilla_model::{
    Automation, AutomationId, Command, Event, JobState, Outcome, OutcomeReport, PendingFile, Queue, QueueState, State,
    file_of,
};
use tokio::time::{Instant, sleep};

use super::order::{Cause, Delay};
use crate::Core;
use crate::events::notices::Notifier;
use crate::rules::wall_time;

/// How long a runner without jobs stays, so that a series of files needs one claim.
pub(super) const IDLE_TIME: Duration = Duration::from_secs(60);
pub(super) const NO_EVENT: &str = "no reachable archive has its event";
/// How long a copy or a move is retried.
const FILE_RETRY_TIME: Duration = Duration::from_secs(24 * 3_600);
/// How long notices wait for a node that has their receiver or a mail server. Then any node gives them up.
const NOTIFIER_PATIENCE: Duration = Duration::from_secs(24 * 3_600);
const EVENTS_PER_PAGE: usize = 256;

pub(super) struct Run {
    pub core: Arc<Core>,
    pub lease: Arc<Lease>,
    pub id: AutomationId,
    pub queue: Queue,
    /// How long a job is retried, or `None` if this node lacks the receiver or the mail server.
    pub retry_time: Option<Duration>,
}

impl Run {
    /// Returns the run if this node gets the queue.
    pub async fn claim(core: Arc<Core>, lease: Arc<Lease>, id: AutomationId, queue: Queue) -> Option<Run> {
        let mut run = Run { core, lease, id, queue, retry_time: None };
        let since = Instant::now();

        loop {
            let state = run.state();
            let automation = state.automation(&run.id).filter(|row| !row.spec.is_disabled)?;
            let runner = state.queue(automation, queue).runner;
            let oldest = state.jobs(&run.id, queue, JobState::Pending).next();
            let is_taken = runner.is_some_and(|(node, epoch)| state.epoch_alive(node, epoch));
            if is_taken || queue != Queue::Clock && oldest.is_none() {
                return None;
            }

            run.retry_time = run.configured_retry_time(automation);
            if run.retry_time.is_some() || since.elapsed() >= NOTIFIER_PATIENCE {
                return run.submit(AutomationStep::Claim(queue)).await.then_some(run);
            }

            let stuck = oldest.filter(|job| since.elapsed() >= run.stuck_time() && run.may_report_stuck(&state, *job));
            drop(state);
            if let Some(job) = stuck {
                run.report_stuck(job, "no node has its receiver or a mail server".into(), None).await;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    fn configured_retry_time(&self, automation: &Automation) -> Option<Duration> {
        let is_used = automation.spec.notice_queues().any(|queue| queue == self.queue);
        if is_used { self.notifier().ok()?.retry_time(&automation.spec, self.queue) } else { Some(FILE_RETRY_TIME) }
    }

    pub fn notifier(&self) -> Result<&dyn Notifier, String> {
        self.core.services.config.notifier.as_deref().ok_or_else(|| "this node delivers no notices".into())
    }

    pub fn state(&self) -> Arc<State> {
        self.core.services.cluster.state()
    }

    pub fn stuck_time(&self) -> Duration {
        self.core.services.config.stuck_job_time
    }

    /// Returns the automation and the queue's state, as long as this node may go on.
    pub fn current(&self) -> Option<(Arc<Automation>, QueueState)> {
        let state = self.state();
        let automation = state.automation(&self.id).filter(|row| !row.spec.is_disabled)?;
        let queue = state.queue(automation, self.queue);
        let goes_on = queue.runner == Some((self.lease.node(), self.lease.epoch()))
            && !self.lease.is_dead()
            && !self.core.is_draining()
            && self.retry_time == self.configured_retry_time(automation);
        goes_on.then(|| (Arc::clone(automation), queue))
    }

    pub fn is_pending(&self, job: u64) -> bool {
        self.state().has_job(&self.id, self.queue, JobState::Pending, job)
    }

    pub async fn event(&self, number: u64) -> Option<ChainedEvent> {
        self.core.services.history().get(&self.state(), number).await
    }

    /// Reads the events of many jobs. Also returns the jobs whose events no archive has.
    pub async fn load_events(&self, mut wanted: BTreeSet<u64>) -> (Vec<ChainedEvent>, Vec<u64>) {
        let state = self.state();
        let history = self.core.services.history();
        let mut events = Vec::new();
        let mut missing = Vec::new();

        while let Some((&first, &last)) = wanted.first().zip(wanted.last()) {
            let page = history.search(&state, Search { limit: EVENTS_PER_PAGE, ..Search::of(first..=last) }).await;
            events.extend(page.events.into_iter().filter(|event| wanted.remove(&event.number)));

            let unsearched = if page.rest.is_empty() { u64::MAX } else { *page.rest.start() };
            let rest = wanted.split_off(&unsearched);
            missing.extend(std::mem::replace(&mut wanted, rest));
        }
        (events, missing)
    }

    /// Returns what is left of a job's wait. A wrong clock cannot make that longer than the whole wait.
    pub fn wait_for(&self, automation: &Automation, event: &Event) -> Duration {
        let state = self.state();
        if let Some(file) = state.pending_file(&self.id, event.number) {
            return Duration::from_millis(state.wait_left_ms(file));
        }

        let due_at = automation.spec.due_at(event);
        Duration::from_millis(due_at.saturating_sub(wall_time().0.max(event.wall.0)))
    }

    /// Returns what the state says that a job must wait for.
    pub fn obstacle(&self, state: &State, job: u64) -> Option<Delay> {
        let file = state.pending_file(&self.id, job).filter(|file| !file.is_delivered)?;
        if let Some(reason) = state.unfinished_rewrite(file) {
            return Some(Delay { cause: Cause::BeingWritten, reason: reason.into() });
        }

        let moves = state.automation(&self.id).is_some_and(|row| row.spec.move_to.is_some());
        let awaits_copy =
            moves && state.pending_files_near(file.place).any(|other| is_pending_copy(state, other, file));
        awaits_copy.then(|| Delay { cause: Cause::OtherJob, reason: "another automation copies the file first".into() })
    }

    /// Logs a step, and returns whether it was accepted. This node's state then shows it.
    pub async fn step(&self, step: QueueStep) -> bool {
        self.submit(AutomationStep::Run(self.queue, step)).await
    }

    /// Like [`Self::step`], for several steps. They share one entry.
    pub async fn steps(&self, steps: Vec<QueueStep>) -> bool {
        steps.is_empty() || self.submit(AutomationStep::RunAll(self.queue, steps)).await
    }

    async fn submit(&self, step: AutomationStep) -> bool {
        let command = Command::Automation(Box::new(AutomationCommand { id: self.id.clone(), step }));
        let retried = RetriedCommand::new(&self.lease, command, RetryPolicy::Endless);
        self.core.services.cluster.submit_with_retry(retried, drop).await.is_ok_and(|outcome| outcome.reply.is_ok())
    }

    pub async fn finish(&self, jobs: Vec<u64>, report: OutcomeReport) {
        self.finish_each(vec![(jobs, report)]).await;
    }

    /// Logs outcomes in their order, each with its jobs.
    pub async fn finish_each(&self, ended: Vec<(Vec<u64>, OutcomeReport)>) {
        let mut steps = Vec::new();
        let mut given_up = Vec::new();
        for (jobs, mut report) in ended {
            let Some(&first) = jobs.first() else { continue };
            let has_file = self.state().pending_file(&self.id, first).is_some();
            if matches!(report.outcome, Outcome::Failed | Outcome::Unknown) && has_file && !report.path.is_empty() {
                report.reason += "; later files of its folder wait until you resend or dismiss the job";
            }

            if report.outcome.is_failure() && self.is_pending(first) {
                given_up.push((report.outcome, report.reason.clone()));
            }
            steps.push(QueueStep::Finish { jobs, report: report.into() });
        }

        if self.steps(steps).await {
            let automation = self.id.0.as_str();
            for (outcome, error) in given_up {
                tracing::warn!(sender = "automation", automation, outcome = outcome.word(), error, "a job is given up");
            }
        }
    }

    /// Returns whether apply would take a report that the job is stuck.
    pub fn may_report_stuck(&self, state: &State, job: u64) -> bool {
        let is_reported = match self.queue {
            Queue::Files => state.has_job(&self.id, Queue::Files, JobState::Stuck, job),
            queue => state.jobs(&self.id, queue, JobState::Stuck).next().is_some(),
        };
        !is_reported
    }

    /// Reports a stuck job. `holder` is the failed job that holds its line.
    pub async fn report_stuck(&self, job: u64, mut reason: String, holder: Option<u64>) {
        let event = self.event(job).await;
        let is_known = |event: &ChainedEvent| {
            self.state().automation(&self.id).is_some_and(|row| self.check_user(row, event).is_ok())
        };
        let mut report = event.filter(is_known).map(|event| about(&event)).unwrap_or_default();

        if let Some(failed) = holder
            && let Some(event) = self.event(failed).await.filter(is_known)
        {
            reason += &format!(" (its file is {})", text::path(&about(&event).path));
        }
        // A receiver must not take the notice of a stuck mail for one of a file.
        if self.queue != Queue::Files {
            let file = text::path(&std::mem::take(&mut report.path));
            let subject = if file.is_empty() { String::new() } else { format!(" for {file}") };
            reason = format!("the {}{subject} waits: {reason}", self.queue.word());
        }

        tracing::warn!(sender = "automation", automation = self.id.0.as_str(), job, error = reason, "a job is stuck");
        let report = Box::new(OutcomeReport { job, reason, ..report });
        self.submit(AutomationStep::Stuck { queue: self.queue, report }).await;
    }

    /// Shows admins why the queue is behind. A reason that begins like the last one is not logged in Raft again.
    pub async fn note_problem(&self, error: String) {
        tracing::warn!(sender = "automation", automation = self.id.0.as_str(), error, "a job will be retried");

        let start = error.split(':').next().unwrap_or_default();
        if self.current().is_some_and(|(_, queue)| !queue.problem.starts_with(start)) {
            self.step(QueueStep::Problem(error)).await;
        }
    }

    pub async fn release(self) {
        self.step(QueueStep::Release).await;
    }

    /// Fails unless the event's user is still the one that the automation may act for (protocol rule 23.3).
    pub fn check_user(&self, automation: &Automation, event: &Event) -> Result<(), String> {
        let state = self.state();
        let Some(user) = event.fact.username().and_then(|name| state.user(name)) else { return Ok(()) };
        let had_other_role = event.job_file().is_some_and(|file| file.role != user.role);
        if user.incarnation > event.index {
            Err("the user was removed and created again".into())
        } else if had_other_role || automation.spec.owner.is_some() && automation.spec.owner != user.role {
            Err("the user's role has changed".into())
        } else {
            Ok(())
        }
    }
}

/// Returns whether `other` is the job of a running automation that only copies the same file.
fn is_pending_copy(state: &State, other: &PendingFile, file: &PendingFile) -> bool {
    let only_copies =
        state.automation(&other.id).is_some_and(|row| row.spec.move_to.is_none() && !row.spec.is_disabled);
    let is_pending = state.has_job(&other.id, Queue::Files, JobState::Pending, other.job);
    let identity = |one: &PendingFile| (one.version.inode, one.version.birth_ns, one.version.size);
    only_copies && is_pending && !other.is_delivered && identity(other) == identity(file)
}

/// Returns a report that names the user and the file of a job's event.
pub(super) fn about(event: &Event) -> OutcomeReport {
    let path = match &event.fact {
        EventKind::Automation { report, .. } => report.path.clone(),
        _ => event.job_file().map(|file| file_of(file).to_vec()).unwrap_or_default(),
    };
    OutcomeReport { username: event.fact.username().cloned(), path, ..OutcomeReport::default() }
}
