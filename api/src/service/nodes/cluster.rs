//! Cluster status: the members, the leader and each node's progress.

use flotilla_cluster::floor;
use flotilla_model::{LogIndex, NodeId, State, WallTime};

use super::monitor::{Answers, MountFlaw, UploadProblem};
use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::human::date;
use crate::service::callers::tokens::end_of;
use crate::service::{Caller, Service};

/// This node's view of the cluster.
#[derive(Clone, Debug)]
pub struct ClusterView {
    pub cluster_id: String,
    /// The responding node.
    pub node: NodeId,
    pub leader: Option<NodeId>,
    pub term: u64,
    pub log_index: LogIndex,
    /// The log index of the state that this view was taken from.
    pub applied_index: LogIndex,
    /// The rolling hash of the replicated state at `applied_index`. All nodes have the same hash at the same index.
    pub state_hash: [u8; 32],
    pub caught_up: bool,
    /// Whether this node reached a quorum while it handled the status request.
    pub has_quorum: bool,
    pub last_event: u64,
    pub feature_level: u32,
    pub nodes: Vec<NodeView>,
    /// Warnings for the operator.
    pub notes: Vec<String>,
}

/// One node in a [`ClusterView`].
#[derive(Clone, Debug)]
pub struct NodeView {
    pub id: NodeId,
    pub name: String,
    /// `leader`, `voter`, `learner` or `none`.
    pub role: &'static str,
    /// `alive` with a current lease, `down` without one, or `leaving` if removed while its lease may still run.
    pub state: &'static str,
    /// Whether the node answers the responding node.
    pub answers: bool,
    /// Whether `state` is `down` only because the node does not answer. Without a quorum, the log cannot record the end
    /// of a lease.
    pub presumed_down: bool,
    pub peer_address: String,
    pub admin_address: String,
    pub sftp_address: String,
    /// The node's applied log index. It is exact only for the responding node. For other nodes, it is the index of
    /// their last lease renewal.
    pub applied_index: LogIndex,
    pub version: String,
    /// The highest feature level that the node supports. `None` before its first start.
    pub feature_level: Option<u32>,
}

impl Service {
    /// Returns the cluster's status. It works without a quorum, when operators need it most.
    pub async fn cluster_view(&self, caller: &Caller) -> Result<ClusterView, ApiError> {
        caller.authorize(Verb::GetStatus)?;
        let answers = self.ask_nodes(self.local_state().nodes().map(|node| node.id).collect()).await;
        let status = self.cluster.status();
        let state = self.cluster.state();
        let nodes = nodes(&status, &state, &answers, has_quorum(caller, &status));
        // Below the floor no node checks its storages, so their reports would only hide the cause.
        let problems = match floor::obstacle(&state) {
            Some(obstacle) if status.caught_up => vec![obstacle],
            _ => reported_problems(&nodes, &answers),
        };
        let unlisted_members = self.join.unlisted_members(&nodes).await;
        let archive_problem = self.history.archive.as_ref().and_then(|archive| archive.problem());
        let archive_problem =
            archive_problem.map(|why| format!("node {} cannot write its archive of events: {why}", status.node));
        let restore_note = state.removals_are_stopped().then(|| flotilla_model::REMOVALS_STOPPED.to_owned());
        let ending_tokens = Vec::from_iter(state.ending_tokens(WallTime(wall_ms())).map(|token| end_of(token)));
        let retired_secret = self.retired_secret_note().await;
        Ok(ClusterView {
            cluster_id: state.settings().map(|settings| settings.cluster_id.clone()).unwrap_or_default(),
            node: status.node,
            leader: status.leader,
            term: status.term,
            log_index: status.last_log_index,
            applied_index: state.applied_index(),
            state_hash: state.hash(),
            caught_up: status.caught_up,
            has_quorum: has_quorum(caller, &status),
            last_event: state.last_event_number(),
            feature_level: state.feature_level(),
            notes: [
                notes(caller, &status, &nodes),
                unlisted_members,
                problems,
                Vec::from_iter(archive_problem),
                Vec::from_iter(restore_note),
                Vec::from_iter(retired_secret),
                ending_tokens,
            ]
            .concat(),
            nodes,
        })
    }

    /// Returns this node's id and its applied index after a read barrier. Fails without a quorum.
    pub async fn ping(&self) -> Result<(NodeId, LogIndex), ApiError> {
        let state = self.state(false).await?;
        Ok((self.cluster.node(), state.applied_index()))
    }
}

/// If no quorum has acknowledged the leader for this many milliseconds, the leader warns that the cluster status it
/// reports may be outdated.
const STALE_MS: u64 = 1_000;

/// Returns whether this node reaches a quorum: it knows a leader, and a read barrier succeeded when `caller` was
/// authenticated.
fn has_quorum(caller: &Caller, status: &flotilla_cluster::Status) -> bool {
    !caller.without_quorum && status.leader.is_some()
}

fn notes(caller: &Caller, status: &flotilla_cluster::Status, nodes: &[NodeView]) -> Vec<String> {
    let mut notes = status.trouble.clone();
    if status.leader.is_none() {
        notes.push(format!(
            "no leader is known: fewer than {} of {} voters reach each other; this status may be old",
            status.voters.len() / 2 + 1,
            status.voters.len()
        ));
    }
    // A sole voter is its own quorum, so Raft records no acknowledgements for it.
    let asks_others = status.leader == Some(status.node) && status.voters.len() > 1;
    if let Some(age) = status.quorum_ack_age_ms.filter(|age| asks_others && *age > STALE_MS) {
        notes.push(format!("the leader has not heard from a quorum for {age} ms; this status may be old"));
    }
    if notes.is_empty() && caller.without_quorum {
        notes.push("no quorum answers this node; this status may be old".to_owned());
    }
    // List unreachable nodes only when there is trouble. With a quorum, the log records which nodes are down.
    if !notes.is_empty() {
        let silent = nodes.iter().filter(|node| !node.answers);
        notes.extend(silent.map(|node| format!("node {} ({}) does not answer this node", node.id, node.name)));
    }
    notes.extend(flotilla_cluster::voter_notes(status.voters.len(), status.learners.len()));
    notes
}

/// Returns a line for each problem that a live node reports about its storages, its peers and its certificates.
fn reported_problems(nodes: &[NodeView], answers: &Answers) -> Vec<String> {
    let mut lines = Vec::new();
    for NodeView { id, name, .. } in nodes.iter().filter(|node| node.state != "down") {
        let Some(report) = answers.get(id).and_then(|answer| answer.report()) else { continue };
        let mut note = |text: String| lines.push(format!("node {id} ({name}): {text}"));

        for storage in &report.health.storages {
            if let Some(problem) = &storage.problem {
                note(format!("storage {}: {problem}", storage.name));
            }
        }

        for UploadProblem { storage, why } in &report.upload_problems {
            note(format!("storage {storage} takes no upload: {why}"));
        }

        for peer in nodes.iter().filter(|peer| peer.state == "alive" && report.unreachable_peers.contains(&peer.id)) {
            note(format!("it cannot reach node {} ({}) at {}", peer.id, peer.name, peer.peer_address));
        }

        for MountFlaw { storage, option, harm } in &report.mount_flaws {
            note(format!("storage {storage} is mounted without {option}: {harm}"));
        }

        for expired in report.health.certificates.iter().filter(|one| one.expires_at < wall_ms()) {
            note(format!("its {} certificate expired on {}", expired.name, date::display(expired.expires_at)));
        }
    }
    lines
}

fn nodes(status: &flotilla_cluster::Status, state: &State, answers: &Answers, has_quorum: bool) -> Vec<NodeView> {
    let has_answered = |id| answers.get(&id).is_some_and(|answer| !answer.is_silent());
    let presumed_down =
        |node: &flotilla_model::Node| node.alive && !node.leaving && !has_quorum && !has_answered(node.id);
    let role = |id: NodeId| {
        if status.leader == Some(id) {
            "leader"
        } else if status.voters.contains(&id) {
            "voter"
        } else if status.learners.contains(&id) {
            "learner"
        } else {
            "none"
        }
    };
    let view = |node: &std::sync::Arc<flotilla_model::Node>| NodeView {
        id: node.id,
        name: node.name.clone(),
        role: role(node.id),
        state: match (node.leaving, node.alive && !presumed_down(node)) {
            (true, _) => "leaving",
            (false, true) => "alive",
            (false, false) => "down",
        },
        answers: has_answered(node.id),
        presumed_down: presumed_down(node),
        peer_address: node.peer_address.clone(),
        admin_address: node.admin_address.clone(),
        sftp_address: node.sftp_address.clone(),
        applied_index: if node.id == status.node { status.applied_index } else { node.renewed_index },
        version: node.program().to_owned(),
        feature_level: (!node.version.is_empty()).then(|| node.known_level()),
    };
    state.nodes().map(view).collect()
}
