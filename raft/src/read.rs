//! Linearizable reads: a shared ReadIndex round at the leader, then a wait for the local apply (protocol rule 3.4).
//! LeaseRead is never used.
//!
//! A node has at most one round in flight. Callers that arrive meanwhile share the next round. So a read on an idle
//! node costs one round trip, and concurrent reads add no rounds. A round that only confirms refusals, such as of a
//! wrong password, is rate limited, so that password guessing cannot flood the leader.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Unavailable;
use flotilla_model::{LogIndex, NodeId};
use openraft::ReadPolicy;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::net::PeerRpc;
use crate::shared::Shared;
use crate::types::Raft;

/// The maximum number of reads that share one ReadIndex round. The same number can queue for later rounds.
const QUEUE: usize = 8_192;
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Returns the index that must be applied before a read that starts now. Fails unless this node leads.
pub async fn leader_index(raft: &Raft) -> Result<LogIndex, String> {
    let policy = ReadPolicy::ReadIndex;
    #[cfg(feature = "planted-bugs")]
    let policy = if flotilla_model::planted::is("lease-read") { ReadPolicy::LeaseRead } else { policy };
    match raft.get_read_linearizer(policy).await {
        Ok(linearizer) => Ok(linearizer.read_log_id().index()),
        Err(error) => Err(error.to_string()),
    }
}

/// The reason for which a caller needs a read barrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Read,
    Refusal,
}

struct Waiter {
    purpose: Purpose,
    answer: oneshot::Sender<LogIndex>,
}

/// Provides read barriers. Clones are cheap.
#[derive(Clone)]
pub struct ReadBarriers {
    queue: mpsc::Sender<Waiter>,
    shared: Arc<Shared>,
}

impl ReadBarriers {
    pub fn spawn(raft: Raft, shared: Arc<Shared>, calls: Arc<dyn PeerRpc>, refusal_interval: Duration) -> Self {
        let (queue, waiters) = mpsc::channel(QUEUE);
        let line = WaiterQueue { waiters, waiting: Vec::new() };
        let rounds = RoundTask { raft, shared: Arc::clone(&shared), calls, line, refusal_interval };
        tokio::spawn(rounds.run());
        ReadBarriers { queue, shared }
    }

    /// Waits for a ReadIndex round that begins after this call, and then until this node has applied the returned
    /// index.
    pub async fn barrier(&self, purpose: Purpose, within: Duration) -> Result<LogIndex, Unavailable> {
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("stale-read") {
            return Ok(*self.shared.applied().borrow());
        }
        let deadline = Instant::now() + within;
        let (answer, index) = oneshot::channel();
        let waiter = Waiter { purpose, answer };
        self.queue.try_send(waiter).map_err(|_| Unavailable("too many reads wait for the leader".to_owned()))?;
        let index = match timeout_at(deadline, index).await {
            Ok(Ok(index)) => index,
            Ok(Err(_)) => return Err(Unavailable("this node is shutting down".to_owned())),
            Err(_) => return Err(Unavailable("no leader confirmed a read in time".to_owned())),
        };
        let mut applied = self.shared.applied();
        match timeout_at(deadline, applied.wait_for(|applied| *applied >= index)).await {
            Ok(Ok(applied)) => Ok(*applied),
            _ => Err(Unavailable("this node lags behind the leader".to_owned())),
        }
    }
}

/// The callers that wait for the next ReadIndex round.
struct WaiterQueue {
    waiters: mpsc::Receiver<Waiter>,
    waiting: Vec<Waiter>,
}

impl WaiterQueue {
    /// Moves read requests from the channel into `waiting`, up to its capacity, until a ReadIndex round is due.
    ///
    /// A request with [`Purpose::Read`] makes the round due immediately. Other requests wait until the time
    /// `next_refusal`. Returns `None` when the channel is closed.
    async fn round_due(&mut self, next_refusal: Instant) -> Option<()> {
        loop {
            while self.has_room()
                && let Ok(waiter) = self.waiters.try_recv()
            {
                self.waiting.push(waiter);
            }
            if self.waiting.iter().any(|waiter| waiter.purpose == Purpose::Read) {
                return Some(());
            }
            let next = if self.waiting.is_empty() {
                self.waiters.recv().await?
            } else if !self.has_room() {
                sleep_until(next_refusal).await;
                return Some(());
            } else {
                match timeout_at(next_refusal, self.waiters.recv()).await {
                    Ok(waiter) => waiter?,
                    Err(_) => return Some(()),
                }
            };
            self.waiting.push(next);
        }
    }

    /// Returns whether `waiting` can take another read request. The list is bounded because ReadIndex rounds may keep
    /// failing. Further requests stay in the channel, and are refused when the channel is full.
    fn has_room(&self) -> bool {
        self.waiting.len() < QUEUE
    }

    /// Removes the cancelled read requests after a failed ReadIndex round. The other requests wait for the next round.
    fn drop_cancelled(&mut self) {
        self.waiting.retain(|waiter| !waiter.answer.is_closed());
    }

    fn answer(&mut self, index: LogIndex) {
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("round-shared-late") {
            self.waiting.extend(std::iter::from_fn(|| self.waiters.try_recv().ok()));
        }
        for waiter in self.waiting.drain(..) {
            let _ = waiter.answer.send(index);
        }
    }
}

struct RoundTask {
    raft: Raft,
    shared: Arc<Shared>,
    calls: Arc<dyn PeerRpc>,
    line: WaiterQueue,
    /// The minimum time between two ReadIndex rounds, if all callers of the second have [`Purpose::Refusal`].
    refusal_interval: Duration,
}

impl RoundTask {
    async fn run(mut self) {
        let mut next_refusal = Instant::now();
        while self.line.round_due(next_refusal).await.is_some() {
            next_refusal = Instant::now() + self.refusal_interval;
            let leader = self.shared.leader();
            let round = async {
                tokio::select! {
                    index = self.round(leader) => index,
                    () = self.shared.led_by_another(leader) => Err("another node leads".to_owned()),
                }
            };
            match timeout(ROUND_TIMEOUT, round).await {
                Ok(Ok(index)) => self.line.answer(index),
                failed => {
                    if let Ok(Err(why)) = failed {
                        tracing::debug!(why, "read round failed");
                    }
                    sleep(RETRY_DELAY).await;
                    self.line.drop_cancelled();
                }
            }
        }
    }

    async fn round(&self, leader: Option<NodeId>) -> Result<LogIndex, String> {
        metrics::counter!("flotilla_raft_read_rounds_total").increment(1);
        match leader {
            None => Err("no leader is known".to_owned()),
            Some(leader) if leader == self.shared.node => leader_index(&self.raft).await,
            Some(leader) => self.calls.read_index(leader, ROUND_TIMEOUT).await.map_err(|error| error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn line() -> (mpsc::Sender<Waiter>, WaiterQueue) {
        let (queue, waiters) = mpsc::channel(QUEUE);
        (queue, WaiterQueue { waiters, waiting: Vec::new() })
    }

    fn ask(queue: &mpsc::Sender<Waiter>, purpose: Purpose) -> oneshot::Receiver<LogIndex> {
        let (answer, index) = oneshot::channel();
        assert!(queue.try_send(Waiter { purpose, answer }).is_ok(), "the queue has room");
        index
    }

    #[tokio::test(start_paused = true)]
    async fn reads_begin_at_once_and_all_that_wait_share_the_round() {
        let (queue, mut line) = line();
        let spaced = Instant::now() + 20 * MS;
        let mut indexes: Vec<_> = (0..100).map(|_| ask(&queue, Purpose::Read)).collect();
        indexes.push(ask(&queue, Purpose::Refusal));
        let began = Instant::now();
        line.round_due(spaced).await.expect("somebody may ask");
        assert_eq!(began.elapsed(), Duration::ZERO);
        line.answer(7);
        for index in &mut indexes {
            assert_eq!(index.try_recv(), Ok(7));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_alone_wait_for_their_time_and_a_read_takes_them_along() {
        let (queue, mut line) = line();
        let began = Instant::now();
        let spaced = began + 20 * MS;
        let _first = ask(&queue, Purpose::Refusal);
        line.round_due(spaced).await.expect("somebody may ask");
        assert_eq!(began.elapsed(), 20 * MS, "nobody but refusals asked");
        line.answer(1);
        let mut second = ask(&queue, Purpose::Refusal);
        let later = tokio::spawn(async move {
            sleep(5 * MS).await;
            ask(&queue, Purpose::Read).await
        });
        let began = Instant::now();
        line.round_due(began + 20 * MS).await.expect("somebody may ask");
        assert_eq!(began.elapsed(), 5 * MS);
        line.answer(2);
        assert_eq!(second.try_recv(), Ok(2));
        assert_eq!(later.await.expect("no panic"), Ok(2));
    }

    #[tokio::test(start_paused = true)]
    async fn who_waits_is_bounded_while_rounds_fail() {
        for purpose in [Purpose::Read, Purpose::Refusal] {
            let (queue, mut line) = line();
            let fill = || (0..QUEUE).map(|_| ask(&queue, purpose)).collect::<Vec<_>>();
            let spaced = Instant::now() + 20 * MS;
            let first = fill();
            line.round_due(spaced).await.expect("somebody may ask");
            line.drop_cancelled();
            let _second = fill();
            line.round_due(spaced).await.expect("somebody may ask");
            assert_eq!(line.waiting.len(), QUEUE, "{purpose:?}");
            let late = Waiter { purpose, answer: oneshot::channel().0 };
            assert!(queue.try_send(late).is_err(), "{purpose:?}: it is refused");
            drop(first);
            line.drop_cancelled();
            line.round_due(spaced).await.expect("somebody may ask");
            assert_eq!(line.waiting.len(), QUEUE, "{purpose:?}: those behind have moved up");
            let _room = ask(&queue, purpose);
        }
    }
}
