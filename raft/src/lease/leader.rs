//! The leader's lease task. It batches the nodes' lease renewals into log entries, and expires overdue leases (protocol
//! rules 1.1, 1.3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Clocks;
use flotilla_cluster::lease::EXPIRY_NS;
use flotilla_model::command::{Expire, Renew};
use flotilla_model::{Command, CommandId, Envelope, Epoch, Node, NodeId};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::{Renewal, RenewalRecord};
use crate::propose::{LeaderQueue, Outcome, Urgency};
use crate::shared::Shared;

/// How long the leader holds back a lease renewal, so that the other live nodes' renewals can share its log entry.
const ROUND: Duration = Duration::from_millis(150);
/// The interval at which the leader checks for overdue leases.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(100);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The task that logs renewals and expires leases while this node leads.
pub struct LeaderLeaseTask {
    pub shared: Arc<Shared>,
    pub queue: LeaderQueue,
    pub renewals: mpsc::Receiver<Renewal>,
}

/// The state of one term of leadership.
struct TermState {
    term: u64,
    pending: BTreeMap<NodeId, (Epoch, u64)>,
    flush_at: Option<Instant>,
    /// Whether the term's first renewal is still to come. That renewal is logged without waiting for other nodes.
    first: bool,
    /// The time elapsed in this term. Each update adds the smaller advance of the boot clock and the raw monotonic
    /// clock, so the sum never runs ahead of either (protocol rule 1.4).
    counted_ns: u64,
    counted_at: Clocks,
}

impl LeaderLeaseTask {
    pub async fn run(mut self) {
        let mut base = self.shared.term_base.subscribe();
        let mut leadership = self.shared.leadership.subscribe();
        loop {
            let term = base.borrow_and_update().map(|base| base.term);
            match term {
                Some(term) if self.leads(term) => self.lead(term).await,
                _ => {
                    // A term's first entry may be applied before this node learns that it leads. Both changes come
                    // before the renewals, so that a new leader drops none.
                    tokio::select! {
                        biased;
                        changed = base.changed() => if changed.is_err() { return },
                        changed = leadership.changed() => if changed.is_err() { return },
                        // This node does not lead. It drops late renewals, and their senders retry elsewhere.
                        renewal = self.renewals.recv() => if renewal.is_none() { return },
                    }
                }
            }
        }
    }

    fn leads(&self, term: u64) -> bool {
        let leadership = self.shared.leadership.borrow();
        leadership.term == term && leadership.leader == Some(self.shared.node)
    }

    async fn lead(&mut self, number: u64) {
        let mut leadership = self.shared.leadership.subscribe();
        let (asked, mut ended) = mpsc::channel::<NodeId>(256);
        let mut expiring = BTreeSet::new();
        let mut term = TermState {
            term: number,
            pending: BTreeMap::new(),
            flush_at: None,
            first: true,
            counted_ns: 0,
            counted_at: self.shared.clock.now(),
        };
        let mut next_check = Instant::now() + EXPIRY_INTERVAL;
        while self.leads(number) {
            tokio::select! {
                renewal = self.renewals.recv() => match renewal {
                    Some(renewal) => self.receive(&mut term, renewal),
                    None => return,
                },
                () = sleep_until(term.flush_at.unwrap_or(next_check)), if term.flush_at.is_some() => self.log_round(&mut term),
                () = sleep_until(next_check) => {
                    next_check = Instant::now() + EXPIRY_INTERVAL;
                    self.expire(&mut term, &mut expiring, &asked);
                }
                Some(node) = ended.recv() => {
                    expiring.remove(&node);
                }
                changed = leadership.changed() => if changed.is_err() { return },
            }
        }
    }

    fn receive(&self, term: &mut TermState, renewal: Renewal) {
        let newest = term.pending.entry(renewal.node).or_insert((renewal.epoch, renewal.number));
        *newest = (*newest).max((renewal.epoch, renewal.number));
        let state = self.shared.state();
        let all = state.nodes().filter(|row| row.alive).all(|row| term.pending.contains_key(&row.id));
        if all || std::mem::take(&mut term.first) {
            self.log_round(term);
        } else if term.flush_at.is_none() {
            term.flush_at = Some(Instant::now() + ROUND);
        }
    }

    fn log_round(&self, term: &mut TermState) {
        term.flush_at = None;
        let renewals: Vec<_> = std::mem::take(&mut term.pending).into_iter().map(|(n, (e, r))| (n, e, r)).collect();
        if renewals.is_empty() {
            return;
        }
        let now = self.shared.clock.now();
        term.counted_ns += now.smaller_since(term.counted_at);
        term.counted_at = now;
        let renew = Renew { term: term.term, leader_clock_ms: term.counted_ns / 1_000_000, renewals };
        self.propose(term.term, Command::Renew(renew), None);
    }

    fn propose(&self, term: u64, command: Command, done: Option<(NodeId, mpsc::Sender<NodeId>)>) {
        let envelope = Envelope { id: CommandId::Unnumbered, actor: "leader".to_owned(), command };
        let answer = self.queue.push(Urgency::AtOnce, envelope, Some(term), Instant::now() + PROPOSE_TIMEOUT);
        tokio::spawn(async move {
            if let Outcome::Unknown(why) | Outcome::NotAppended(why) = answer.await {
                tracing::debug!(why, "the leader's own command was not applied");
            }
            if let Some((node, ended)) = done {
                let _ = ended.send(node).await;
            }
        });
    }

    /// Drains the received renewals, then proposes to expire every lease that is overdue by both the boot clock and the
    /// raw monotonic clock.
    fn expire(&mut self, term: &mut TermState, expiring: &mut BTreeSet<NodeId>, ended: &mpsc::Sender<NodeId>) {
        while let Ok(renewal) = self.renewals.try_recv() {
            self.receive(term, renewal);
        }
        let now = self.shared.clock.now();
        let state = self.shared.state();
        for row in state.nodes().filter(|row| row.alive) {
            let (note, waiting) =
                (self.shared.lease_tracker().last_renewal(row.id), term.pending.get(&row.id).copied());
            let Some(expire) = due_expiry(row, note, waiting, now) else { continue };
            if !expiring.insert(row.id) {
                continue;
            }
            let (epoch, renewal) = (expire.epoch.0, expire.last_renewal);
            tracing::warn!(event = "lease_expiring", node = row.id.0, epoch, renewal);
            self.propose(term.term, Command::Expire(expire), Some((row.id, ended.clone())));
        }
    }
}

/// Returns the command that expires the lease of node `row`, if the lease is overdue.
///
/// The last applied renewal (`note`) must be too old by both the boot clock and the raw monotonic clock. Returns `None`
/// if a renewal of the same lease is `waiting` to be proposed.
pub fn due_expiry(
    row: &Node,
    note: Option<RenewalRecord>,
    waiting: Option<(Epoch, u64)>,
    now: Clocks,
) -> Option<Expire> {
    let note = note.filter(|note| note.epoch == row.last_epoch && now.smaller_since(note.at) >= EXPIRY_NS)?;
    let waits = waiting.is_some_and(|(epoch, _)| epoch == note.epoch);
    (!waits).then_some(Expire { node: row.id, epoch: note.epoch, last_renewal: note.renewal })
}
