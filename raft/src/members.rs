//! The leader's task that aligns Raft's membership with the nodes in the replicated state, one change at a time. A new
//! node starts as a learner and is promoted automatically.
//!
//! Promotions keep the number of voters odd. An even number tolerates no more failures than one voter fewer, and adds a
//! machine that can fail. So a fourth node stays a learner until a fifth joins. It serves clients like the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::promotion;
use flotilla_model::{NodeId, State};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use openraft::impls::BasicNode;
use tokio::time::{sleep, timeout};

use crate::manage::next_leader;
use crate::net::Peers;
use crate::shared::Shared;
use crate::types::Raft;

/// A learner may vote once it is at most this many entries behind.
const MAX_PROMOTION_LAG: u64 = 200;
/// The interval at which the leader checks whether Raft's membership must change. Polling is needed because the task is
/// woken when the member list changes, but not when a learner catches up.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// The next membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// Completes a joint configuration that an earlier leader left unfinished.
    Finish(BTreeSet<u64>),
    AddLearner(u64, String),
    SetAddress(u64, String),
    Promote(BTreeSet<u64>),
    /// Transfers leadership to a remaining voter, because this node is being removed.
    HandOver,
    RemoveVoter(u64),
    RemoveLearner(u64),
}

/// The leader's view of the actual and the desired membership.
struct MembershipView {
    me: u64,
    configs: Vec<BTreeSet<u64>>,
    /// Voters and learners with their addresses.
    nodes: BTreeMap<u64, String>,
    /// The nodes in the replicated state that are not leaving, with their addresses.
    wanted: BTreeMap<u64, String>,
    last_node: u64,
    /// Learners that are alive and close to the log's end.
    ready: BTreeSet<u64>,
}

fn next_step(view: &MembershipView) -> Option<Step> {
    if let [_, last] = view.configs.as_slice() {
        return Some(Step::Finish(last.clone()));
    }
    let voters = view.configs.last()?;
    let gone = |node: &&u64| **node <= view.last_node && !view.wanted.contains_key(node);
    if let Some(node) = view.nodes.keys().find(gone) {
        return match (voters.contains(node), *node == view.me) {
            (true, true) => voters.iter().any(|voter| view.wanted.contains_key(voter)).then_some(Step::HandOver),
            (true, false) => Some(Step::RemoveVoter(*node)),
            (false, _) => Some(Step::RemoveLearner(*node)),
        };
    }
    for (node, address) in &view.wanted {
        match view.nodes.get(node) {
            None => return Some(Step::AddLearner(*node, address.clone())),
            Some(known) if known != address => return Some(Step::SetAddress(*node, address.clone())),
            Some(_) => {}
        }
    }
    let promoted = promotion(voters.len(), &view.ready);
    (!promoted.is_empty()).then_some(Step::Promote(promoted))
}

/// The task that changes Raft's membership while this node leads.
pub struct MembershipTask {
    pub raft: Raft,
    pub shared: Arc<Shared>,
}

impl MembershipTask {
    pub async fn run(self) {
        let mut leadership = self.shared.leadership.subscribe();
        let mut roster = self.shared.rosters.changes();
        loop {
            if self.shared.leader() == Some(self.shared.node) {
                if let Some(step) = next_step(&self.view()) {
                    self.execute(step).await;
                }
                let _ = timeout(POLL_INTERVAL, roster.changed()).await;
            } else if leadership.changed().await.is_err() {
                return;
            }
        }
    }

    fn view(&self) -> MembershipView {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let state = self.shared.state();
        let last = metrics.last_log_index.unwrap_or(0);
        let progress = metrics.replication.unwrap_or_default();
        let close = |node: &u64| {
            let matching = progress.get(node).cloned().flatten();
            matching.is_some_and(|id| id.index + MAX_PROMOTION_LAG >= last)
        };
        let alive = |node: &u64| state.node(NodeId(*node)).is_some_and(|row| row.alive && !row.leaving);
        MembershipView {
            me: self.shared.node.0,
            configs: membership.get_joint_config().clone(),
            nodes: membership.nodes().map(|(node, address)| (*node, address.addr.clone())).collect(),
            wanted: wanted(&state),
            last_node: state.last_node().0,
            ready: membership.non_write_voter_ids().filter(|node| alive(node) && close(node)).collect(),
        }
    }

    async fn execute(&self, step: Step) {
        tracing::info!(event = "membership_step", step = format!("{step:?}"));
        let change = match step {
            Step::HandOver => return self.step_aside().await,
            Step::Finish(voters) => ChangeMembers::ReplaceAllVoters(voters),
            Step::AddLearner(node, address) => ChangeMembers::AddNodes(one(node, address)),
            Step::SetAddress(node, address) => ChangeMembers::SetNodes(one(node, address)),
            Step::Promote(nodes) => ChangeMembers::AddVoterIds(nodes),
            Step::RemoveVoter(node) => ChangeMembers::RemoveVoters(BTreeSet::from([node])),
            Step::RemoveLearner(node) => ChangeMembers::RemoveNodes(BTreeSet::from([node])),
        };
        match timeout(CHANGE_TIMEOUT, self.raft.change_membership(change, false)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::warn!(%error, event = "membership_step_failed"),
            Err(_) => tracing::warn!(event = "membership_step_failed", error = "no quorum in time"),
        }
    }

    async fn step_aside(&self) {
        let Some(next) = next_leader(&self.raft, &self.shared) else { return sleep(POLL_INTERVAL).await };
        let _ = timeout(TRANSFER_TIMEOUT, self.raft.trigger().transfer_leader(next)).await;
        sleep(POLL_INTERVAL).await;
    }
}

/// Keeps the peers' addresses in step with the member list, and drops connections to removed nodes. It also runs on
/// followers, which call peers to forward commands and to confirm that revoked sessions have ended.
pub async fn follow_roster(shared: Arc<Shared>, peers: Arc<Peers>) {
    let mut changes = shared.rosters.changes();
    loop {
        let roster = shared.rosters.current();
        for (node, member) in &roster.members {
            peers.set_address(*node, &member.address);
        }
        peers.retain(|node| node > roster.last_node || roster.members.contains_key(&node));
        if changes.changed().await.is_err() {
            return;
        }
    }
}

fn one(node: u64, address: String) -> BTreeMap<u64, BasicNode> {
    BTreeMap::from([(node, BasicNode::new(address))])
}

fn wanted(state: &State) -> BTreeMap<u64, String> {
    let stays = state.nodes().filter(|row| !row.leaving);
    stays.map(|row| (row.id.0, row.peer_address.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(voters: &[u64], learners: &[u64], wanted: &[u64], ready: &[u64]) -> MembershipView {
        let address = |node: &u64| (*node, format!("h{node}:1"));
        MembershipView {
            me: 1,
            configs: vec![voters.iter().copied().collect()],
            nodes: voters.iter().chain(learners).map(address).collect(),
            wanted: wanted.iter().map(address).collect(),
            last_node: 9,
            ready: ready.iter().copied().collect(),
        }
    }

    fn promote(nodes: &[u64]) -> Option<Step> {
        Some(Step::Promote(nodes.iter().copied().collect()))
    }

    #[test]
    fn a_new_node_is_a_learner_first_and_two_that_are_ready_become_voters() {
        assert_eq!(next_step(&view(&[1], &[], &[1, 2], &[])), Some(Step::AddLearner(2, "h2:1".into())));
        assert_eq!(next_step(&view(&[1], &[2], &[1, 2], &[2])), None, "two voters would gain nothing");
        assert_eq!(next_step(&view(&[1], &[2, 3], &[1, 2, 3], &[2])), None, "3 has not caught up");
        assert_eq!(next_step(&view(&[1], &[2, 3], &[1, 2, 3], &[2, 3])), promote(&[2, 3]), "together");
        assert_eq!(next_step(&view(&[1, 2], &[3], &[1, 2, 3], &[3])), promote(&[3]));
        assert_eq!(next_step(&view(&[1, 2, 3], &[4], &[1, 2, 3, 4], &[4])), None);
    }

    #[test]
    fn a_removed_node_leaves_and_a_spare_takes_its_vote() {
        assert_eq!(next_step(&view(&[1, 2, 3], &[4], &[1, 2, 4], &[4])), Some(Step::RemoveVoter(3)));
        assert_eq!(next_step(&view(&[1, 2], &[4], &[1, 2, 4], &[4])), promote(&[4]));
        assert_eq!(next_step(&view(&[1, 2], &[], &[1, 2], &[])), None, "nobody is demoted");
        assert_eq!(next_step(&view(&[1, 2, 3], &[4], &[1, 2, 3], &[])), Some(Step::RemoveLearner(4)));
        assert_eq!(next_step(&view(&[1, 2, 3], &[], &[2, 3], &[])), Some(Step::HandOver));
        assert_eq!(next_step(&view(&[1, 3, 4], &[2], &[2, 3, 4], &[])), Some(Step::HandOver), "3 and 4 have votes");
        assert_eq!(next_step(&view(&[1], &[2], &[2], &[])), None, "2 has no vote, and nobody else is there");
    }

    #[test]
    fn what_the_log_has_not_named_yet_stays_and_what_was_half_done_is_finished() {
        let mut first = view(&[1, 2, 3], &[], &[1], &[]);
        first.last_node = 1;
        assert_eq!(next_step(&first), None);
        let mut joint = view(&[1, 2], &[], &[1, 2], &[]);
        joint.configs.push(BTreeSet::from([1]));
        assert_eq!(next_step(&joint), Some(Step::Finish(BTreeSet::from([1]))));
    }

    #[test]
    fn seven_voters_are_enough_and_a_moved_node_gets_its_new_address() {
        assert!(promotion(7, &BTreeSet::from([8, 9])).is_empty());
        let mut moved = view(&[1], &[2], &[1, 2], &[]);
        moved.wanted.insert(2, "elsewhere:1".into());
        assert_eq!(next_step(&moved), Some(Step::SetAddress(2, "elsewhere:1".into())));
    }
}
