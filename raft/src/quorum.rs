//! Logs once when the quorum is lost, and once when there is a leader again.
//!
//! A follower has lost the quorum when it knows no leader. An openraft leader without a quorum stays leader and merely
//! commits nothing. So a leader checks the age of the last quorum acknowledgement.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep};

use crate::types::Raft;

pub struct QuorumMonitor {
    raft: Raft,
    own: u64,
    /// How long a leader may go without a majority's response before the quorum counts as lost. By then the other nodes
    /// start an election.
    within: Duration,
    /// When the quorum was lost. It is set once the loss has been logged.
    lost: Option<Instant>,
    /// When this node became the leader of a cluster with several voters. `None` on a follower or a sole voter.
    leads: Option<Instant>,
    term: u64,
}

impl QuorumMonitor {
    pub fn new(raft: Raft, own: u64, within: Duration) -> Self {
        QuorumMonitor { raft, own, within, lost: None, leads: None, term: 0 }
    }

    /// Logs a change of the leader or the term.
    pub fn leadership(&mut self, term: u64, leader: Option<u64>) {
        (self.term, self.leads) = (term, None);
        match leader {
            Some(leader) => self.report_leader(leader),
            None => self.report_lost("no leader is known", Duration::ZERO),
        }
    }

    /// Updates whether this node leads other voters. openraft reports no acknowledgements for a sole voter, which is
    /// its own quorum.
    pub fn update_voters(&mut self, leader: Option<u64>, voters: usize) {
        if leader == Some(self.own) && voters > 1 {
            self.leads.get_or_insert_with(Instant::now);
        } else {
            self.leads = None;
        }
    }

    /// While this node leads, reports when a quorum stops acknowledging it and when the quorum is back. It never
    /// returns, and is cancel safe.
    pub async fn watch_acks(&mut self) {
        let Some(leads) = self.leads else { return std::future::pending().await };
        let mut answers = self.raft.data_metrics();
        loop {
            let answered = answers.borrow_watched().last_quorum_acked.map(|at| at.elapsed());
            let silent = answered.map_or(leads.elapsed(), |silent| silent.min(leads.elapsed()));
            if silent < self.within {
                if self.lost.is_some() {
                    self.report_leader(self.own);
                }
                sleep(self.within - silent).await;
            } else {
                self.report_lost("no quorum answers this leader", silent);
                if answers.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
        }
    }

    fn report_leader(&mut self, leader: u64) {
        let without_ms = self.lost.take().map_or(0, |since| since.elapsed().as_millis() as u64);
        tracing::info!(event = "leader_known", term = self.term, leader, without_ms);
    }

    fn report_lost(&mut self, why: &str, silent: Duration) {
        if self.lost.is_none() {
            self.lost = Some(Instant::now() - silent);
            tracing::warn!(event = "quorum_lost", term = self.term, why);
        }
    }
}
