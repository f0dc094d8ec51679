//! Forwards commands to a remote leader in batches. New commands accumulate while earlier batches are in flight.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flotilla_model::{Envelope, NodeId};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;

use super::inbox::{Inbox, Urgency};
use super::{ForwardedCommands, GROUP_BYTES, GROUP_COMMANDS, Outcome, size_of};
use crate::net::{CallError, PeerRpc};

const QUEUE: usize = 4_096;
/// The maximum number of command batches in flight to one peer.
const IN_FLIGHT: usize = 8;
/// The longest wait for the leader's response to a batch of commands. The commands are then retried under the same ids.
const MAX_FORWARD_TIMEOUT: Duration = Duration::from_secs(10);

type Queue = mpsc::Sender<(Urgency, QueuedCommand)>;

struct QueuedCommand {
    envelope: Envelope,
    deadline: Instant,
    answer: oneshot::Sender<Outcome>,
}

/// Forwards commands, with one queue and task for each peer that it has ever sent to.
#[derive(Clone)]
pub struct Forwarder {
    calls: Arc<dyn PeerRpc>,
    queues: Arc<Mutex<BTreeMap<NodeId, Queue>>>,
    runtime: tokio::runtime::Handle,
}

impl Forwarder {
    pub fn new(calls: Arc<dyn PeerRpc>, runtime: tokio::runtime::Handle) -> Self {
        Forwarder { calls, queues: Arc::default(), runtime }
    }

    pub async fn send(&self, leader: NodeId, urgency: Urgency, envelope: Envelope, deadline: Instant) -> Outcome {
        let (answer, outcome) = oneshot::channel();
        match self.queue(leader).try_send((urgency, QueuedCommand { envelope, deadline, answer })) {
            Ok(()) => outcome.await.unwrap_or_else(|_| Outcome::Unknown("this node is shutting down".to_owned())),
            Err(_) => Outcome::NotAppended("too many commands wait for the leader".to_owned()),
        }
    }

    fn queue(&self, leader: NodeId) -> Queue {
        let mut queues = self.queues.lock().expect("no panic while the queues are locked");
        let make = || {
            let (queue, waiting) = mpsc::channel(QUEUE);
            self.runtime.spawn(run(Arc::clone(&self.calls), leader, Inbox::new(waiting)));
            queue
        };
        queues.entry(leader).or_insert_with(make).clone()
    }
}

async fn run(calls: Arc<dyn PeerRpc>, leader: NodeId, mut inbox: Inbox<QueuedCommand>) {
    let permits = Arc::new(Semaphore::new(IN_FLIGHT));
    while let Some(first) = inbox.first().await {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let (mut count, mut bytes) = (1, size_of(&first.envelope));
        let group = inbox.batch(first, |next| {
            (count, bytes) = (count + 1, bytes + size_of(&next.envelope));
            count <= GROUP_COMMANDS && bytes <= GROUP_BYTES
        });
        let calls = Arc::clone(&calls);
        tokio::spawn(async move {
            send_group(&*calls, leader, group).await;
            drop(permit);
        });
    }
}

async fn send_group(calls: &dyn PeerRpc, leader: NodeId, group: Vec<QueuedCommand>) {
    let now = Instant::now();
    let last = group.iter().map(|one| one.deadline).max().unwrap_or(now);
    let within = last.saturating_duration_since(now).min(MAX_FORWARD_TIMEOUT);
    let (commands, answers): (Vec<_>, Vec<_>) = group.into_iter().map(|one| (one.envelope, one.answer)).unzip();
    let forwarded = ForwardedCommands { commands, within_ms: within.as_millis() as u64 };
    let outcomes = match calls.propose(leader, &forwarded, within).await {
        Ok(outcomes) if outcomes.len() == answers.len() => outcomes,
        Ok(_) => vec![Outcome::Unknown("the leader returned the wrong number of replies".to_owned()); answers.len()],
        Err(CallError::NotSent(why)) => vec![Outcome::NotAppended(why); answers.len()],
        Err(CallError::Unanswered(why)) => vec![Outcome::Unknown(why); answers.len()],
    };
    for (answer, outcome) in answers.into_iter().zip(outcomes) {
        let _ = answer.send(outcome);
    }
}
