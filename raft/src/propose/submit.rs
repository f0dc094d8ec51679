//! Submits this node's commands. It finds the leader, retries under the same id, and waits for the local apply.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_cluster::{SubmitError, SubmitOutcome};
use flotilla_model::{Command, CommandId, Envelope, LogIndex, NodeId, Refusal};
use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::forward::Forwarder;
use super::{GROUP_BYTES, LeaderQueue, Outcome, Urgency, size_of};
use crate::lease::Renewal;
use crate::net::PeerRpc;
use crate::shared::Shared;

/// The delay before a command is sent to the leader again. A change of leader ends the delay early.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The timeout of a command that is sent to all members, some of which may be unreachable.
const BROADCAST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to keep waiting for the reply of a leader that has been replaced. It may be frozen and never reply.
const OLD_LEADER_GRACE: Duration = Duration::from_millis(200);

/// Submits a node's commands and renewals to the leader. Clones are cheap.
#[derive(Clone)]
pub struct Proposer {
    pub shared: Arc<Shared>,
    pub queue: LeaderQueue,
    pub forwarder: Forwarder,
    pub calls: Arc<dyn PeerRpc>,
    /// Passes lease renewals to this node's `LeaderLeaseTask`, which proposes them while this node leads.
    pub renewals: mpsc::Sender<Renewal>,
    pub strict_history: bool,
}

impl Proposer {
    /// Retries a command until it is applied locally or the time is up. A failure is reported as `SubmitError::Unknown`
    /// if any attempt may have reached the log.
    pub async fn submit(
        &self,
        id: CommandId,
        actor: &str,
        command: Command,
        within: Duration,
    ) -> Result<SubmitOutcome, SubmitError> {
        let deadline = Instant::now() + within;
        let envelope = Envelope { id, actor: actor.to_owned(), command };
        if let Some(refusal) = too_large(&envelope) {
            self.record_answered(id);
            return Ok(SubmitOutcome { index: self.shared.applied_index(), reply: Err(refusal) });
        }
        let mut unknown = None;
        loop {
            let last = match timeout_at(deadline, self.attempt(envelope.clone(), deadline)).await {
                Ok(Outcome::Applied { index, reply }) => {
                    #[cfg(feature = "planted-bugs")]
                    if flotilla_model::planted::is("answer-before-apply") {
                        return Ok(SubmitOutcome { index, reply });
                    }
                    self.applied_here(index, deadline).await?;
                    self.record_answered(id);
                    return Ok(SubmitOutcome { index, reply });
                }
                Ok(Outcome::NotAppended(why)) => why,
                Ok(Outcome::Unknown(why)) => unknown.insert(why).clone(),
                Err(_) => unknown.insert("no answer in time".to_owned()).clone(),
            };
            // Retry only if time remains after the pause for a refusal. An attempt that times out has an unknown
            // outcome.
            let has_left = |time| Instant::now() + time < deadline;
            if has_left(2 * RETRY_DELAY) {
                self.pause().await;
                // On a busy machine the pause takes longer.
                if has_left(RETRY_DELAY / 2) {
                    continue;
                }
            }
            return Err(unknown.map_or(SubmitError::Unavailable(last), SubmitError::Unknown));
        }
    }

    /// Sends the command to the leader once. Gives up soon after the leader changes, so that the caller can retry at
    /// the new one.
    async fn attempt(&self, envelope: Envelope, deadline: Instant) -> Outcome {
        if self.may_have_moved(&envelope.command) {
            return self.broadcast(&envelope, deadline).await;
        }
        let Some(leader) = self.shared.leader() else { return Outcome::NotAppended(self.why_no_leader()) };
        let replaced = async {
            self.shared.led_by_another(Some(leader)).await;
            sleep(OLD_LEADER_GRACE).await;
        };
        tokio::select! {
            biased;
            outcome = self.send_to(leader, envelope, deadline) => outcome,
            () = replaced => Outcome::Unknown(format!("node {leader} was replaced as the leader before it answered")),
        }
    }

    /// Returns whether `command` may announce a new address of this node.
    ///
    /// Such a command must be sent to all members. The leader cannot reach this node without the new address, so this
    /// node cannot learn which member leads.
    fn may_have_moved(&self, command: &Command) -> bool {
        let is_own = matches!(command, Command::PutNode(put) if put.node == self.shared.node);
        is_own && !self.shared.caught_up.load(Ordering::Acquire)
    }

    /// Sends the command to all members. This is safe because only the leader appends it.
    async fn broadcast(&self, envelope: &Envelope, deadline: Instant) -> Outcome {
        let until = deadline.min(Instant::now() + BROADCAST_TIMEOUT);
        let members = self.shared.rosters.current().members.keys().copied().collect::<Vec<_>>();
        let outcomes = join_all(members.into_iter().map(|node| self.send_to(node, envelope.clone(), until))).await;
        let no_leader = Outcome::NotAppended(self.why_no_leader());
        outcomes.into_iter().fold(no_leader, |best, outcome| match (&best, &outcome) {
            (Outcome::Applied { .. }, _) | (_, Outcome::NotAppended(_)) => best,
            _ => outcome,
        })
    }

    async fn send_to(&self, leader: NodeId, envelope: Envelope, deadline: Instant) -> Outcome {
        let urgency = Urgency::of(&envelope.command, &self.shared.state(), self.strict_history);
        if leader == self.shared.node {
            self.queue.push(urgency, envelope, None, deadline).await
        } else {
            self.forwarder.send(leader, urgency, envelope, deadline).await
        }
    }

    /// Returns the reason why this node knows no leader.
    fn why_no_leader(&self) -> String {
        match &*self.shared.failed.borrow() {
            Some(why) => format!("consensus has stopped on this node: {why}"),
            None => "no leader is known".to_owned(),
        }
    }

    async fn pause(&self) {
        let mut leadership = self.shared.leadership.subscribe();
        leadership.borrow_and_update();
        let _ = timeout(RETRY_DELAY, leadership.changed()).await;
    }

    async fn applied_here(&self, index: LogIndex, deadline: Instant) -> Result<(), SubmitError> {
        let mut applied = self.shared.applied();
        match timeout_at(deadline, applied.wait_for(|applied| *applied >= index)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(SubmitError::Closed),
            Err(_) => Err(SubmitError::Unknown(format!("applied at the leader as {index}, not yet at this node"))),
        }
    }

    fn record_answered(&self, id: CommandId) {
        let CommandId::Node { epoch, number, .. } = id else { return };
        if let Some(lease) = self.shared.lease.borrow().as_ref().filter(|lease| lease.epoch() == epoch) {
            lease.answered(number);
        }
    }

    /// Sends a renewal to the leader. Returns whether the leader accepted it.
    pub async fn renew(&self, renewal: Renewal, within: Duration) -> bool {
        match self.shared.leader() {
            None => false,
            Some(leader) if leader == self.shared.node => self.take_renewal(renewal),
            Some(leader) => self.renew_at(leader, renewal, within).await,
        }
    }

    async fn renew_at(&self, leader: NodeId, renewal: Renewal, within: Duration) -> bool {
        self.calls.renew(leader, &renewal, within).await.unwrap_or(false)
    }

    /// Queues a renewal if this node leads. Returns whether it was queued.
    pub fn take_renewal(&self, renewal: Renewal) -> bool {
        self.shared.leader() == Some(self.shared.node) && self.renewals.try_send(renewal).is_ok()
    }
}

/// Returns a refusal if the command alone exceeds the size limit of a log entry.
fn too_large(envelope: &Envelope) -> Option<Refusal> {
    let bytes = size_of(envelope);
    (bytes > GROUP_BYTES).then(|| {
        Refusal::Invalid(format!("command: it has {bytes} bytes, at most {GROUP_BYTES} fit into the log's entry"))
    })
}
