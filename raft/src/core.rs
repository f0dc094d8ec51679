//! The consensus core: openraft, and the tasks for proposals, reads, leases and membership. It opens no socket or file.
//!
//! `raft/src/node.rs` gives it TLS connections and a log store on disk. The simulation (`raft/tests/sim`) gives it
//! seeded replacements in memory.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_model::{LogIndex, NodeId};
use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use openraft::network::{NetSnapshot, RaftNetworkFactory};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::config::Config;
use crate::lease::{LeaderLeaseTask, LeaseKeeper, Renewal};
use crate::machine::StateMachine;
use crate::members::MembershipTask;
use crate::net::{HelloContext, PeerRpc};
use crate::propose::{ForwardedCommands, Forwarder, LeaderQueue, Outcome, Proposer, Urgency};
use crate::quorum::QuorumMonitor;
use crate::read::{self, ReadBarriers};
use crate::shared::{Leadership, Shared};
use crate::snapshot::SnapshotFile;
use crate::start_error::StartError;
use crate::store::LogStore;
use crate::types::{Raft, TypeConfig};
use crate::{bootstrap, metric};

/// The capacity of the leader's renewal queue. Each node sends one renewal per interval.
const RENEWAL_QUEUE: usize = 1_024;
/// The upper bound on the timeout of forwarded commands.
const MAX_PROPOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A running consensus core. Clones are cheap and refer to the same node.
#[derive(Clone)]
pub struct Core {
    pub raft: Raft,
    pub shared: Arc<Shared>,
    pub proposer: Proposer,
    pub reads: ReadBarriers,
}

/// The components that a [`Core`] is built from.
pub struct CoreParts {
    pub settings: Arc<openraft::Config>,
    pub shared: Arc<Shared>,
    pub log: LogStore,
    pub machine: StateMachine,
    /// The client for peer calls other than openraft's own.
    pub calls: Arc<dyn PeerRpc>,
    /// The runtime for the tasks that renew and expire leases.
    pub leases: tokio::runtime::Handle,
    pub us: Arc<HelloContext>,
}

impl Core {
    /// Starts the core. All tasks except the lease tasks run on the current runtime.
    pub async fn start<N>(config: &Config, parts: CoreParts, network: N) -> Result<Core, StartError>
    where
        N: RaftNetworkFactory<TypeConfig>,
        N::Network: NetSnapshot<TypeConfig, SnapshotData = SnapshotFile>,
    {
        let CoreParts { settings, shared, mut log, machine, calls, leases, us } = parts;
        if let Some(snapshot) = machine.snapshot_log_id().map_err(StartError::Store)? {
            log.covered_by(snapshot).await.map_err(StartError::Store)?;
        }
        let raft = Raft::new(config.node.0, settings, network, log, machine).await;
        let raft = raft.map_err(|error| StartError::Engine(error.to_string()))?;
        follow_leadership(raft.clone(), Arc::clone(&shared), config.timing.election_max);
        tokio::spawn(record_caught_up(raft.clone(), Arc::clone(&shared)));
        watch_growth(raft.clone(), Arc::clone(&shared), config.snapshot_entries, config.snapshot_bytes);
        let (renewals, received) = mpsc::channel(RENEWAL_QUEUE);
        let proposer = Proposer {
            shared: Arc::clone(&shared),
            queue: LeaderQueue::spawn(raft.clone(), Arc::clone(&shared)),
            forwarder: Forwarder::new(Arc::clone(&calls), tokio::runtime::Handle::current()),
            calls: Arc::clone(&calls),
            renewals,
            strict_history: config.strict_history,
        };
        let duty = MembershipTask { raft: raft.clone(), shared: Arc::clone(&shared) };
        tokio::spawn(duty.run());
        let duty = LeaderLeaseTask { shared: Arc::clone(&shared), queue: proposer.queue.clone(), renewals: received };
        leases.spawn(duty.run());
        let keeper = LeaseKeeper {
            shared: Arc::clone(&shared),
            proposer: proposer.clone(),
            start: us.lineage.start.clone(),
            version: config.version.clone(),
            us,
        };
        leases.spawn(keeper.run());
        if config.bootstrap {
            bootstrap::initialise(&raft, config).await.map_err(StartError::Engine)?;
            tokio::spawn(bootstrap::record(proposer.clone(), config.clone()));
        }
        let reads = ReadBarriers::spawn(raft.clone(), Arc::clone(&shared), calls, config.timing.refusal_round);
        Ok(Core { raft, shared, proposer, reads })
    }

    /// Proposes a peer's commands as the leader. All are queued, in order, before the first is awaited.
    pub async fn propose(&self, forwarded: ForwardedCommands) -> Vec<Outcome> {
        let deadline = Instant::now() + Duration::from_millis(forwarded.within_ms).min(MAX_PROPOSE_TIMEOUT);
        let queue = &self.proposer.queue;
        let outcomes =
            forwarded.commands.into_iter().map(|envelope| queue.push(Urgency::AtOnce, envelope, None, deadline));
        let outcomes: Vec<_> = outcomes.collect();
        join_all(outcomes).await
    }

    /// Queues a peer's lease renewal for the log. Returns false if this node is not the leader or the queue is full.
    pub fn renew(&self, renewal: Renewal) -> bool {
        self.proposer.take_renewal(renewal)
    }

    /// Returns the index that a peer must apply before it reads. Only the leader can answer.
    pub async fn read_index(&self) -> Result<LogIndex, String> {
        read::leader_index(&self.raft).await
    }
}

/// Spawns a task that publishes the term and leader from openraft's metrics.
fn follow_leadership(raft: Raft, shared: Arc<Shared>, election_max: Duration) {
    tokio::spawn(async move {
        let mut changes = raft.server_metrics();
        let mut quorum = QuorumMonitor::new(raft.clone(), shared.node.0, election_max);
        loop {
            let (term, leader, voters) = {
                let now = changes.borrow_watched();
                let voters = now.membership_config.membership().voter_ids().count();
                (now.vote.leader_id.term, now.current_leader, voters)
            };
            let leadership = Leadership { term, leader: leader.map(NodeId) };
            let changed = shared.leadership.send_if_modified(|old| {
                let changed = *old != leadership;
                *old = leadership;
                changed
            });
            if changed {
                metric::leadership(term, leader);
                quorum.leadership(term, leader);
            }
            quorum.update_voters(leader, voters);
            let changed = tokio::select! {
                changed = changes.changed() => changed,
                () = quorum.watch_acks() => continue,
            };
            if changed.is_err() {
                return record_failure(&raft, &shared);
            }
        }
    });
}

/// Publishes the fatal error that stopped openraft, if any, and clears the leader. A storage error is such an error:
/// openraft never resumes after one.
fn record_failure(raft: &Raft, shared: &Shared) {
    let why = match &raft.metrics().borrow_watched().running_state {
        Ok(_) | Err(Fatal::Stopped) => return,
        Err(fatal) => fatal.to_string(),
    };
    tracing::error!(event = "consensus_failed", why, "consensus has stopped on this node");
    shared.failed.send_replace(Some(why));
    shared.leadership.send_modify(|leadership| leadership.leader = None);
}

/// Marks the node as caught up once it has applied the commit index of a current leader. There is no timeout.
async fn record_caught_up(raft: Raft, shared: Arc<Shared>) {
    if raft.wait_for_recovery(None).await.is_ok() {
        shared.caught_up.store(true, Ordering::Release);
    }
}

/// Spawns a task that triggers a snapshot when the log has grown enough. openraft's own snapshot policy is off.
fn watch_growth(raft: Raft, shared: Arc<Shared>, entries: u64, bytes: u64) {
    tokio::spawn(async move {
        loop {
            shared.grown.notified().await;
            let grown = shared.grown_entries.load(Ordering::Relaxed) >= entries
                || shared.grown_bytes.load(Ordering::Relaxed) >= bytes;
            if grown {
                shared.snapshot_taken();
                if raft.trigger().snapshot().await.is_err() {
                    return;
                }
            }
        }
    });
}
