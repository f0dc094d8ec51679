//! Retries a node's numbered commands until their outcome is known (protocol rule 2.4).

use std::time::Duration;

use flotilla_model::{Command, CommandId, Refusal};
use tokio::time::{Instant, sleep};

use crate::{Cluster, Lease, SubmitError, SubmitOutcome};

/// The timeout of one attempt when there is no deadline.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A command that a node submits with retries, with its retry policy and the lease that assigns its sequence number.
pub struct RetriedCommand<'a> {
    pub lease: &'a Lease,
    pub actor: String,
    pub command: Command,
    pub retry_policy: RetryPolicy,
}

impl<'a> RetriedCommand<'a> {
    /// Creates a command whose actor is the node itself.
    pub fn new(lease: &'a Lease, command: Command, retry_policy: RetryPolicy) -> Self {
        RetriedCommand { lease, actor: format!("node {}", lease.node()), command, retry_policy }
    }
}

/// How long a command is retried.
#[derive(Clone, Copy, Debug)]
pub enum RetryPolicy {
    /// Retries for as long as the node's lease lasts.
    Endless,
    /// Gives up after this time if no attempt can have reached the log. Otherwise retries until the outcome is known.
    UnlessSent(Duration),
    /// Gives up after this time, even if it is unknown whether the command was applied.
    AtMost(Duration),
}

/// The reason why a retried command got no reply.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RetryError {
    #[error(transparent)]
    Unavailable(#[from] SubmitError),
    /// The node's lease has ended, so the cluster accepts no more commands sent under that lease.
    #[error("this node lost its lease in the cluster")]
    Over,
}

impl dyn Cluster {
    /// Submits a command, and retries it under the same sequence number so that it is applied at most once.
    ///
    /// If the state machine refuses the number as too far ahead of the node's completed commands, the command gets a
    /// new number. `numbered` is called with each number before it is proposed.
    ///
    /// Dropping the future abandons the outcome, so a caller that needs it must run this in a task.
    pub async fn submit_with_retry(
        &self,
        retried: RetriedCommand<'_>,
        mut numbered: impl FnMut(u64) + Send,
    ) -> Result<SubmitOutcome, RetryError> {
        let until = match retried.retry_policy {
            RetryPolicy::Endless => None,
            RetryPolicy::UnlessSent(time) | RetryPolicy::AtMost(time) => Some(Instant::now() + time),
        };
        loop {
            let id = retried.lease.number();
            let CommandId::Node { number, .. } = id else { unreachable!("a lease numbers its node's commands") };
            let _taken = NumberGuard { lease: retried.lease, number };
            numbered(number);
            let submitted = self.repeat(&retried, id, until).await?;
            match submitted.reply {
                Err(Refusal::StaleEpoch { .. }) => return Err(RetryError::Over),
                Err(Refusal::NumberTooFar { .. })
                    if until.is_some_and(|until| Instant::now() + RETRY_DELAY >= until) =>
                {
                    return Err(SubmitError::Unavailable("this node has too many commands on the way".into()).into());
                }
                Err(Refusal::NumberTooFar { .. }) => sleep(RETRY_DELAY).await,
                _ => return Ok(submitted),
            }
        }
    }

    async fn repeat(
        &self,
        retried: &RetriedCommand<'_>,
        id: CommandId,
        mut until: Option<Instant>,
    ) -> Result<SubmitOutcome, RetryError> {
        loop {
            let time = until.map_or(ATTEMPT_TIMEOUT, |until| until.saturating_duration_since(Instant::now()));
            match self.submit(id, &retried.actor, retried.command.clone(), time).await {
                Err(SubmitError::Unknown(_)) if !matches!(retried.retry_policy, RetryPolicy::AtMost(_)) => until = None,
                Err(SubmitError::Unavailable(_)) if until.is_none() => {}
                outcome => return Ok(outcome?),
            }
            let (state, epoch) = (self.state(), retried.lease.epoch());
            if state.applied_index() >= epoch.0 && !state.epoch_alive(retried.lease.node(), epoch) {
                return Err(RetryError::Over);
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

/// A guard that records a command's sequence number as answered when dropped. An abandoned number would otherwise stay
/// pending and eventually block the node's later commands.
struct NumberGuard<'a> {
    lease: &'a Lease,
    number: u64,
}

impl Drop for NumberGuard<'_> {
    fn drop(&mut self) {
        self.lease.answered(self.number);
    }
}
