//! Turns a survivor into a one-node cluster after its quorum is permanently lost. Its whole log is retained. Entries
//! that only the lost nodes had are lost.
//!
//! Recovery is refused while enough voters respond to form a quorum. A peer that refuses this node counts too, so that
//! a removed or rolled-back node cannot become a second cluster.
//!
//! A folder that was refused for good may be all that is left. A recovery lifts that refusal.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use flotilla_model::command::{Note, RemoveNode};
use flotilla_model::{Command, CommandId, Entry, Envelope, NodeId, State, WallTime, level};
use openraft::impls::BasicNode;
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine};
use openraft::vote::RaftLeaderId;

use crate::config::Config;
use crate::folder::{self, DataFolder};
use crate::machine::StateMachine;
use crate::net::{HelloContext, Tls, reach};
use crate::roster::{Roster, RosterStore};
use crate::shared::Shared;
use crate::start_error::StartError;
use crate::store::LogStore;
use crate::types::{LogId, Membership, Vote};

/// The reason why a recovery failed. A refused recovery changes nothing.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("data folder: {0}")]
    Store(#[from] io::Error),
    #[error(
        "{}: with this node they are a quorum of {voters} voters. \
         Start this node (`flotilla serve`) instead, or follow the advice in a peer's refusal; nothing was changed",
        answering.join("; ")
    )]
    QuorumAnswers {
        /// A description of each voter that accepts connections, with its reason if it refuses this node.
        answering: Vec<String>,
        voters: usize,
    },
    #[error("this node is the only voter, so it is a quorum: start it (`flotilla serve`); nothing was changed")]
    OnlyVoter,
    #[error("this node is the only member already: start it (`flotilla serve`); nothing was changed")]
    Alone,
    #[error("this node's log names no members: it never was part of a cluster; nothing was changed")]
    NoMembers,
}

/// The result of a recovery.
#[derive(Clone, Debug)]
pub struct RecoveryReport {
    /// Index of the last entry that this node has.
    pub index: u64,
    /// The nodes that were removed.
    pub dropped: Vec<NodeId>,
}

/// Makes this node the only member of its cluster. The node must be stopped, which the folder's lock enforces.
pub async fn recover(config: &Config) -> Result<RecoveryReport, RecoverError> {
    let folder =
        Arc::new(DataFolder::open(&config.data_dir, &config.cluster_id, config.node).map_err(StartError::from)?);
    let rosters = RosterStore::open(&config.cluster_id, &folder.roster_file(), config.first_roster());
    let rosters = rosters.map_err(StartError::from)?;
    let mut log = LogStore::open_chosen(config.store, &folder.log_dir(), Arc::clone(&folder))?;
    let shared = Shared::new(config.node, folder.start().counter, Arc::clone(&config.clock), Arc::clone(&rosters));
    let mut machine = StateMachine::open(&folder.snapshot_dir(), shared)?;
    if let Some(snapshot) = machine.snapshot_log_id()? {
        log.covered_by(snapshot).await?;
    }
    machine.replay(&mut log).await?;
    let (last, membership) = machine.applied_state().await?;
    let last = last.ok_or(RecoverError::NoMembers)?;
    let others = others(&membership, config.node, &rosters.current());
    if others.is_empty() && folder.lineage().refusal.is_none() {
        return Err(RecoverError::Alone);
    }
    refuse_if_quorum(config, &folder, &log, &rosters, &membership, &others).await?;
    let term = log.read_vote().await?.map_or(0, |vote| vote.leader_id.term).max(last.leader_id.term) + 1;
    let dropped: Vec<NodeId> = others.into_keys().collect();
    write(config, &folder, &mut log, machine, last.index, term, &dropped).await?;
    folder.clear_refusal().map_err(StartError::from)?;
    Ok(RecoveryReport { index: last.index, dropped })
}

/// Returns the other members in Raft's membership or the roster, with their addresses.
fn others(membership: &Membership, own: NodeId, roster: &Roster) -> BTreeMap<NodeId, String> {
    let in_raft = membership.nodes().map(|(node, address)| (NodeId(*node), address.addr.clone()));
    let in_log = roster.members.iter().map(|(node, member)| (*node, member.address.clone()));
    in_raft.chain(in_log).filter(|(node, _)| *node != own).collect()
}

async fn refuse_if_quorum(
    config: &Config,
    folder: &DataFolder,
    log: &LogStore,
    rosters: &Arc<RosterStore>,
    membership: &Membership,
    others: &BTreeMap<NodeId, String>,
) -> Result<(), RecoverError> {
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let tls = Tls::new(&config.cluster_id, &config.ca_pem, &config.certificate_pem, &config.key_pem);
    let tls = tls.map_err(|error| StartError::Tls(error.to_string()))?;
    let us = HelloContext::open(config, folder.lineage().clone(), log.view(), Arc::clone(rosters));
    let us = us.map_err(StartError::from)?;
    let mut answering = Vec::new();
    for (node, address) in others.iter().filter(|(node, _)| voters.contains(&node.0)) {
        match reach(&tls, &us, *node, &(config.route)(*node, address), config.timing.connect).await {
            Ok(Ok(())) => answering.push(format!("node {node} answers")),
            Ok(Err(why)) => answering.push(format!("node {node} is there, but does not welcome this node ({why})")),
            Err(nobody) => tracing::info!(node = node.0, %nobody, "nobody takes the connection"),
        }
    }
    // A refused folder is no quorum, even if it is the only voter's.
    if answering.is_empty() && us.exclusion.check().is_err() {
        return Ok(());
    }
    let own = usize::from(voters.contains(&config.node.0));
    if own == 1 && voters.len() == 1 {
        return Err(RecoverError::OnlyVoter);
    }
    if answering.len() + own > voters.len() / 2 {
        return Err(RecoverError::QuorumAnswers { answering, voters: voters.len() });
    }
    Ok(())
}

/// Applies one entry after the end of the log, which removes the other nodes. Saves the result as a snapshot and purges
/// the log.
async fn write(
    config: &Config,
    folder: &DataFolder,
    log: &mut LogStore,
    mut machine: StateMachine,
    last: u64,
    term: u64,
    dropped: &[NodeId],
) -> Result<(), RecoverError> {
    let leader = openraft::impls::leader_id_std::LeaderId::new(term, config.node.0);
    let id = LogId::new(leader.to_committed(), last + 1);
    // The lost nodes may have replaced the entries that this node does not know to be committed.
    let committed = log.read_committed().await?.max(machine.snapshot_log_id()?).map_or(0, |id| id.index);
    let entry = recovery_entry(machine.state(), committed, dropped, config.clock.wall());
    let own = BTreeSet::from([config.node.0]);
    let address = machine.state().node(config.node).map_or_else(String::new, |row| row.peer_address.clone());
    let nodes = BTreeMap::from([(config.node.0, BasicNode::new(address))]);
    let membership = openraft::Membership::new(vec![own], nodes).expect("the one voter is among the nodes");
    let membership = Membership::new(Some(id), membership);
    machine.apply_recovery_entry(id, &entry, membership);
    machine.get_snapshot_builder().await.build_snapshot().await?;
    log.save_vote(&Vote::new(term, config.node.0)).await?;
    log.purge(id).await?;
    let roster = Roster::of(machine.state());
    folder::write_value(&folder.roster_file(), &roster).map_err(StartError::from)?;
    Ok(())
}

/// Builds the entry that records the lost period and removes the `dropped` nodes.
fn recovery_entry(state: &State, committed: u64, dropped: &[NodeId], wall: WallTime) -> Entry {
    // The only member runs this program, so the level can rise at once.
    let raise = Command::RaiseFeatureLevel(level::FEATURE_LEVEL);
    let note = Command::Note(Note::Recovered { since: state.history_complete_until(committed, wall) });
    let known = state.nodes().map(|row| row.id).filter(|node| dropped.contains(node));
    let removals = known.map(|node| Command::RemoveNode(RemoveNode { node, lost: true }));
    let envelope = |command| Envelope { id: CommandId::Unnumbered, actor: "cluster recover".to_owned(), command };
    Entry { time: state.time(), wall, commands: [raise, note].into_iter().chain(removals).map(envelope).collect() }
}
