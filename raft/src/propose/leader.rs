//! The leader's side of proposals. It batches the commands of all nodes into timestamped entries, and proposes them
//! under its term.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_model::{Command, Entry, Envelope, LogTime};
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Duration, Instant, sleep, timeout};

use super::Outcome;
use super::crowd::{Crowd, HOLD};
use super::inbox::{Inbox, Urgency};
use super::split::EntrySize;
use crate::metric;
use crate::shared::{Shared, TermBase};
use crate::types::{Payload, Raft, Replies};

/// The capacity of the command queue.
const QUEUE: usize = 8_192;
/// The maximum number of entries that are proposed but not applied. Commands accumulate meanwhile, so batching needs no
/// timer.
const IN_FLIGHT: usize = 16;
/// How long commands wait for a new leader to apply its first entry. After that they are refused.
const TERM_BASE_TIMEOUT: Duration = Duration::from_millis(500);

struct Proposal {
    envelope: Envelope,
    /// If set, the command may be proposed only in this term. The leader sets it when it renews or expires leases.
    term: Option<u64>,
    deadline: Instant,
    answer: oneshot::Sender<Outcome>,
}

/// The queue of commands for the leader's next entry. Clones are cheap.
#[derive(Clone)]
pub struct LeaderQueue {
    queue: mpsc::Sender<(Urgency, Proposal)>,
}

impl LeaderQueue {
    /// Creates the queue, and spawns the task that batches its commands into log entries on the current runtime.
    pub fn spawn(raft: Raft, shared: Arc<Shared>) -> Self {
        let (queue, proposals) = mpsc::channel(QUEUE);
        let batcher =
            EntryBatcher { raft, shared, inbox: Inbox::new(proposals), permits: Arc::new(Semaphore::new(IN_FLIGHT)) };
        tokio::spawn(batcher.run());
        LeaderQueue { queue }
    }

    /// Queues a command immediately, and returns a future of its outcome.
    pub fn push(
        &self,
        urgency: Urgency,
        envelope: Envelope,
        term: Option<u64>,
        deadline: Instant,
    ) -> impl Future<Output = Outcome> + Send + use<> {
        let (answer, outcome) = oneshot::channel();
        let pushed = self.queue.try_send((urgency, Proposal { envelope, term, deadline, answer }));
        async move {
            match pushed {
                Ok(()) => outcome.await.unwrap_or_else(|_| Outcome::Unknown("the node is shutting down".to_owned())),
                Err(_) => Outcome::NotAppended("too many commands wait at the leader".to_owned()),
            }
        }
    }
}

struct EntryBatcher {
    raft: Raft,
    shared: Arc<Shared>,
    inbox: Inbox<Proposal>,
    permits: Arc<Semaphore>,
}

impl EntryBatcher {
    async fn run(mut self) {
        let logins = |group: &[Proposal]| {
            group.iter().filter(|one| matches!(one.envelope.command, Command::OpenSession(_))).count()
        };
        let mut crowd = Crowd::default();
        while let Some(first) = self.inbox.first().await {
            let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await else { return };
            let mut size = EntrySize::of(&first.envelope);
            let mut group = self.inbox.batch(first, |next| size.try_add(&next.envelope));
            if crowd.holds(logins(&group)) {
                sleep(HOLD).await;
                group.extend(std::iter::from_fn(|| self.inbox.next_if(|next| size.try_add(&next.envelope))));
            }
            crowd.note(logins(&group));
            let Some(base) = self.term_base().await else {
                let leader = self.shared.leader().map_or("unknown".to_owned(), |node| node.to_string());
                refuse(group, &format!("this node does not lead, the leader is {leader}"));
                continue;
            };
            let now = Instant::now();
            let (group, late): (Vec<_>, Vec<_>) =
                group.into_iter().partition(|one| one.deadline > now && one.term.is_none_or(|term| term == base.term));
            refuse(late, "the command expired before it was proposed");
            if !group.is_empty() {
                self.propose(base, group, permit).await;
            }
        }
    }

    /// Returns the reference point for the timestamps of new entries, or `None` if this node does not lead. After an
    /// election, waits briefly for the term's first entry to be applied, which sets that point.
    async fn term_base(&self) -> Option<TermBase> {
        let term = self.raft.as_leader().ok()?.term();
        let mut base = self.shared.term_base.subscribe();
        let found = timeout(TERM_BASE_TIMEOUT, base.wait_for(|base| base.is_some_and(|base| base.term >= term))).await;
        let base = (*found.ok()?.ok()?)?;
        (base.term == term).then_some(base)
    }

    async fn propose(&self, base: TermBase, group: Vec<Proposal>, permit: tokio::sync::OwnedSemaphorePermit) {
        let (commands, answers): (Vec<_>, Vec<_>) =
            group.into_iter().map(|proposal| (proposal.envelope, proposal.answer)).unzip();
        metric::proposed(&commands);
        let count = self.shared.clock.now().boot.saturating_sub(base.boot) / 1_000_000;
        let entry = Entry { time: LogTime(base.time.0 + count), wall: self.shared.clock.wall(), commands };
        let payload = Payload(Bytes::from(entry.encode()));
        let (responder, applied) = ProgressResponder::complete_only();
        let Ok(leader) = self.raft.as_leader().map(|leader| leader.to_committed_leader_id()) else {
            return answer_all(answers, &Outcome::NotAppended("this node does not lead any more".to_owned()));
        };
        if let Err(error) = self.raft.write(payload).with_leader(leader).responder(responder).await {
            return answer_all(answers, &Outcome::NotAppended(error.to_string()));
        }
        tokio::spawn(async move {
            let result = applied.await;
            drop(permit);
            match result {
                Ok(Ok(written)) => answer_each(answers, written.log_id.index, written.data),
                Ok(Err(ClientWriteError::ForwardToLeader(_))) => {
                    answer_all(answers, &Outcome::NotAppended("the leader changed before it was appended".to_owned()));
                }
                Ok(Err(error)) => answer_all(answers, &Outcome::Unknown(error.to_string())),
                Err(_) => answer_all(answers, &Outcome::Unknown("the node is shutting down".to_owned())),
            }
        });
    }
}

fn answer_each(answers: Vec<oneshot::Sender<Outcome>>, index: u64, replies: Replies) {
    let mut replies = replies.0.into_iter();
    for answer in answers {
        let outcome = match replies.next() {
            Some(reply) => Outcome::Applied { index, reply },
            None => Outcome::Unknown("apply gave no reply".to_owned()),
        };
        let _ = answer.send(outcome);
    }
}

fn answer_all(answers: Vec<oneshot::Sender<Outcome>>, outcome: &Outcome) {
    for answer in answers {
        let _ = answer.send(outcome.clone());
    }
}

fn refuse(group: Vec<Proposal>, why: &str) {
    answer_all(group.into_iter().map(|one| one.answer).collect(), &Outcome::NotAppended(why.to_owned()));
}
