//! One node's turn as the runner of a queue (protocol rule 23.2).

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{Lease, RetriedCommand, RetryPolicy};
use flotilla_model::command::{AutomationCommand, AutomationStep, QueueStep};
use flotilla_model::{Automation, AutomationId, Command, Event, JobState, OutcomeReport, Queue, QueueState, State};
use tokio::time::{Instant, sleep};

use crate::Core;
use crate::events::notices::Notifier;

/// How long a runner without jobs stays, so that a series of files needs one claim.
pub(super) const IDLE_TIME: Duration = Duration::from_secs(60);
/// How long a copy or a move is retried.
const FILE_RETRY_TIME: Duration = Duration::from_secs(24 * 3_600);
/// How long notices wait for a node that has their receiver or a mail server. Then any node gives them up.
const NOTIFIER_PATIENCE: Duration = Duration::from_secs(24 * 3_600);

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
        let (mut run, since) = (Run { core, lease, id, queue, retry_time: None }, Instant::now());
        loop {
            let state = run.state();
            let automation = state.automation(&run.id).filter(|row| !row.spec.is_disabled)?;
            let is_taken =
                state.queue(automation, queue).runner.is_some_and(|(node, epoch)| state.epoch_alive(node, epoch));
            if is_taken || queue != Queue::Clock && !super::has_jobs(&state, &run.id, queue) {
                return None;
            }
            run.retry_time = run.configured_retry_time(automation);
            if run.retry_time.is_some() || since.elapsed() >= NOTIFIER_PATIENCE {
                return run.submit(AutomationStep::Claim(queue)).await.then_some(run);
            }
            drop(state);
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
        self.state()
            .jobs(&self.id, self.queue, JobState::Pending)
            .take_while(|other| *other <= job)
            .any(|other| other == job)
    }

    /// Logs a step, and returns whether it was accepted. This node's state then shows it.
    pub async fn step(&self, step: QueueStep) -> bool {
        self.submit(AutomationStep::Run(self.queue, step)).await
    }

    async fn submit(&self, step: AutomationStep) -> bool {
        let command = Command::Automation(Box::new(AutomationCommand { id: self.id.clone(), step }));
        let retried = RetriedCommand::new(&self.lease, command, RetryPolicy::Endless);
        self.core.services.cluster.submit_with_retry(retried, drop).await.is_ok_and(|outcome| outcome.reply.is_ok())
    }

    pub async fn finish(&self, jobs: Vec<u64>, report: OutcomeReport) {
        let (outcome, error) = (report.outcome, report.reason.clone());
        let is_given_up = outcome.is_failure() && jobs.first().is_some_and(|job| self.is_pending(*job));
        if self.step(QueueStep::Finish { jobs, report: report.into() }).await && is_given_up {
            let (automation, outcome) = (self.id.0.as_str(), outcome.word());
            tracing::warn!(sender = "automation", automation, outcome, error, "a job is given up");
        }
    }

    /// Shows admins why the queue is behind. A reason that begins like the last one is not logged in Raft again.
    pub async fn note_problem(&self, error: String) {
        tracing::warn!(sender = "automation", automation = self.id.0.as_str(), error, "a job will be retried");
        if self
            .current()
            .is_some_and(|(_, queue)| !queue.problem.starts_with(error.split(':').next().unwrap_or_default()))
        {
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
        let had_other_role = event.file().is_some_and(|file| file.role != user.role);
        if user.incarnation > event.index {
            Err("the user was removed and created again".into())
        } else if had_other_role || automation.spec.owner.is_some() && automation.spec.owner != user.role {
            Err("the user's role has changed".into())
        } else {
            Ok(())
        }
    }
}
