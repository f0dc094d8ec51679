//! The implementation of [`Cluster`] that the rest of the node uses.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::login_monitor::{LoginQuery, LoginReport};
use flotilla_cluster::report::NodeReport;
use flotilla_cluster::{
    ActiveTransfer, Cluster, LastRequest, Lease, ManageError, NodeCallbacks, ProbeAnswer, Status, StorageRequest,
    SubmitError, SubmitOutcome, Unavailable,
};
use flotilla_model::{Command, CommandId, LogIndex, NodeId, SessionId, State};
use futures::future::join_all;
use openraft::Instant;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::manage::Manager;
use crate::net::{CallError, JoinHandler, ManageRequest, ManageResponse, Peers, Tls};
use crate::propose::Proposer;
use crate::read::{Purpose, ReadBarriers};
use crate::roster::Roster;
use crate::shared::Shared;
use crate::types::Raft;

/// The timeout for asking a node whether its sessions are alive: 2 s for the check itself (protocol rule 2.5), and 0.5
/// s for the network.
const PROBE_TIMEOUT: Duration = Duration::from_millis(2_500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A handle to a running node. Clones are cheap and refer to the same node.
#[derive(Clone)]
pub struct Handle {
    pub(crate) shared: Arc<Shared>,
    pub(crate) raft: Raft,
    pub(crate) proposer: Proposer,
    pub(crate) reads: ReadBarriers,
    pub(crate) peers: Arc<Peers>,
    pub(crate) runtime: tokio::runtime::Handle,
    pub(crate) tls: Tls,
    pub(crate) manager: Manager,
}

impl Handle {
    /// Transfers leadership to another voter, if this node leads. Returns true if it no longer leads.
    pub async fn transfer_leadership(&self, within: Duration) -> bool {
        if self.shared.leader() != Some(self.shared.node) {
            return true;
        }
        let manager = self.manager.clone();
        let moved = self.runtime.spawn(async move { manager.transfer(None, within).await });
        matches!(moved.await, Ok(ManageResponse::Leads(_)))
    }

    /// Returns a watch that becomes true when an operator requests a drain.
    pub fn drain_requested(&self) -> watch::Receiver<bool> {
        self.manager.drain.subscribe()
    }

    /// Gives a cluster key to the other members; returns those that have it.
    pub async fn offer_key(&self, key: &str, within: Duration) -> Vec<NodeId> {
        let offers = self.others().into_iter().map(|node| async move {
            let request = ManageRequest::OfferKey(key.to_owned());
            let answer = self.send_manage(node, request, within).await;
            matches!(answer, Ok(ManageResponse::Done)).then_some(node)
        });
        join_all(offers).await.into_iter().flatten().collect()
    }

    /// Fetches the cluster keys of the other members.
    pub async fn fetch_keys(&self, within: Duration) -> Vec<String> {
        let answers = self.others().into_iter().map(|node| self.send_manage(node, ManageRequest::Keys, within));
        let answers = join_all(answers).await.into_iter();
        answers
            .filter_map(|answer| if let Ok(ManageResponse::Keys(keys)) = answer { Some(keys) } else { None })
            .collect()
    }

    fn others(&self) -> Vec<NodeId> {
        let members = self.roster();
        members.members.keys().copied().filter(|node| *node != self.shared.node).collect()
    }

    async fn send_manage(
        &self,
        node: NodeId,
        request: ManageRequest,
        within: Duration,
    ) -> Result<ManageResponse, ManageError> {
        if node == self.shared.node {
            return Ok(self.manager.handle(node, request).await);
        }
        self.peers.manage(node, &request, within).await.map_err(|error| match error {
            CallError::NotSent(why) => ManageError::Unavailable(format!("node {node} is out of reach: {why}")),
            CallError::Unanswered(why) => ManageError::Unknown(format!("node {node} does not answer: {why}")),
        })
    }

    /// Sets the handler for requests to join the cluster and to exchange cluster keys. Only the first call has an
    /// effect.
    pub fn set_join_handler(&self, join_handler: Arc<dyn JoinHandler>) {
        let _ = self.manager.join_handler.set(join_handler);
    }

    /// Returns the current members and their keys, against which peers are authenticated.
    pub fn roster(&self) -> Arc<Roster> {
        self.shared.rosters.current()
    }

    /// Returns the certificate that this node presents to peers, as PEM.
    pub fn certificate(&self) -> String {
        self.tls.certificate()
    }

    /// Replaces the certificate for new connections. It must be for the same key.
    pub fn replace_certificate(&self, certificate_pem: &str) -> Result<(), String> {
        self.tls.replace_certificate(certificate_pem).map_err(|error| error.to_string())
    }

    /// Waits until a leader is known.
    pub async fn wait_for_leader(&self, within: Duration) -> Option<NodeId> {
        let mut leadership = self.shared.leadership.subscribe();
        let found = timeout(within, leadership.wait_for(|leadership| leadership.leader.is_some())).await;
        found.ok()?.ok()?.leader
    }

    /// Waits until this node holds a lease.
    pub async fn wait_for_lease(&self, within: Duration) -> Option<Arc<Lease>> {
        let mut lease = self.shared.lease.subscribe();
        let alive = |lease: &Option<Arc<Lease>>| lease.as_ref().is_some_and(|lease| !lease.is_dead());
        timeout(within, lease.wait_for(alive)).await.ok()?.ok()?.clone()
    }

    /// Watches the reason that a peer last gave for refusing a connection with this node. An example is that this
    /// node's data folder was rolled back.
    pub fn peer_refusal(&self) -> watch::Receiver<Option<String>> {
        self.peers.us().refused.subscribe()
    }

    /// Watches for the fatal error that stops consensus, such as a failed store. The process should then exit.
    pub fn failure(&self) -> watch::Receiver<Option<String>> {
        self.shared.failed.subscribe()
    }

    /// Returns whether openraft's main loop responds. The watchdog that calls this supplies the timeout.
    pub async fn is_responsive(&self) -> bool {
        let raft = self.raft.clone();
        let asked = self.runtime.spawn(async move { raft.with_raft_state(|_| ()).await.is_ok() });
        asked.await.unwrap_or(false)
    }

    /// Fails if a member has reported that this node was removed from the cluster, or that its folder is a copy.
    ///
    /// Raft alone would not stop such a node: after a forced recovery, the removed nodes may still reach each other and
    /// form a majority of the old membership.
    fn refuse_if_removed(&self) -> Result<(), String> {
        self.peers.us().exclusion.check()?;
        self.peers.us().removal().map_or(Ok(()), Err)
    }

    fn trouble(&self) -> Vec<String> {
        let failed = self.shared.failed.borrow().clone().map(|why| format!("consensus has stopped: {why}"));
        let us = self.peers.us();
        let mut trouble = Vec::from_iter(failed.into_iter().chain(us.refused.borrow().clone()));
        // A node with a lease reaches a quorum, so a peer's wrong clock does not keep it out.
        if self.lease().is_none_or(|lease| lease.remaining_ns() == 0) {
            let roster = us.rosters.current();
            trouble.extend(us.clock_conflicts.describe(|peer| roster.members.contains_key(&peer)));
        }
        trouble
    }

    async fn confirm(&self, node: NodeId, index: LogIndex, within: Duration) -> bool {
        if node == self.shared.node {
            let mut applied = self.shared.applied();
            return matches!(timeout(within, applied.wait_for(|applied| *applied >= index)).await, Ok(Ok(_)));
        }
        let asking = async {
            while !self.peers.cuts_effective(node, index, within).await.unwrap_or(false) {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(within, asking).await.is_ok()
    }
}

#[async_trait]
impl Cluster for Handle {
    fn node(&self) -> NodeId {
        self.shared.node
    }

    fn state(&self) -> Arc<State> {
        self.shared.state()
    }

    fn applied(&self) -> watch::Receiver<LogIndex> {
        self.shared.applied()
    }

    fn administered(&self) -> watch::Receiver<LogIndex> {
        self.shared.administered()
    }

    fn lease(&self) -> Option<Arc<Lease>> {
        self.shared.lease.borrow().clone()
    }

    fn lease_changes(&self) -> watch::Receiver<Option<Arc<Lease>>> {
        self.shared.lease.subscribe()
    }

    async fn submit(
        &self,
        id: CommandId,
        actor: &str,
        command: Command,
        deadline: Duration,
    ) -> Result<SubmitOutcome, SubmitError> {
        self.refuse_if_removed().map_err(SubmitError::Unavailable)?;
        self.proposer.submit(id, actor, command, deadline).await
    }

    async fn barrier(&self, deadline: Duration) -> Result<LogIndex, Unavailable> {
        self.refuse_if_removed().map_err(Unavailable)?;
        self.reads.barrier(Purpose::Read, deadline).await
    }

    async fn refusal_barrier(&self, deadline: Duration) -> Result<LogIndex, Unavailable> {
        self.refuse_if_removed().map_err(Unavailable)?;
        self.reads.barrier(Purpose::Refusal, deadline).await
    }

    fn status(&self) -> Status {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let quorum_ack = metrics.last_quorum_acked.map(|at| at.elapsed().as_millis() as u64);
        Status {
            node: self.shared.node,
            leader: metrics.current_leader.map(NodeId),
            term: metrics.current_term,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            applied_index: self.shared.applied_index(),
            voters: membership.voter_ids().map(NodeId).collect(),
            learners: membership.non_write_voter_ids().map(NodeId).collect(),
            quorum_ack_age_ms: quorum_ack,
            caught_up: self.shared.caught_up.load(Ordering::Acquire),
            trouble: self.trouble(),
            away: self.peers.outages().peers(),
        }
    }

    fn set_callbacks(&self, callbacks: Arc<dyn NodeCallbacks>) {
        self.shared.set_callbacks(callbacks);
    }

    async fn cuts_effective(&self, nodes: &[NodeId], index: LogIndex, deadline: Duration) -> Vec<NodeId> {
        let asked = nodes.iter().map(|node| async { (*node, self.confirm(*node, index, deadline).await) });
        join_all(asked).await.into_iter().filter(|(_, confirmed)| !confirmed).map(|(node, _)| node).collect()
    }

    async fn transfer(&self, to: Option<NodeId>, deadline: Duration) -> Result<NodeId, ManageError> {
        let none = || ManageError::Unavailable("no leader is known: there is no quorum, or an election".to_owned());
        let leader = self.wait_for_leader(deadline).await.ok_or_else(none)?;
        if to == Some(leader) {
            return Ok(leader);
        }
        let request = ManageRequest::Transfer { to, within_ms: deadline.as_millis() as u64 };
        match self.send_manage(leader, request, deadline + POLL_INTERVAL).await? {
            ManageResponse::Leads(leader) => Ok(leader),
            ManageResponse::Refused(why) => Err(ManageError::Refused(why)),
            ManageResponse::Unknown(why) => Err(ManageError::Unknown(why)),
            _ => Err(ManageError::Refused("the leader sent an unexpected response".to_owned())),
        }
    }

    async fn drain(&self, node: NodeId, deadline: Duration) -> Result<(), ManageError> {
        match self.send_manage(node, ManageRequest::Drain, deadline).await? {
            ManageResponse::Refused(why) => Err(ManageError::Refused(why)),
            _ => Ok(()),
        }
    }

    async fn storages(&self, node: NodeId, request: StorageRequest, deadline: Duration) -> Option<Vec<String>> {
        match tokio::time::timeout(deadline, self.send_manage(node, ManageRequest::Storages(request), deadline)).await {
            Ok(Ok(ManageResponse::Storages(problems))) => Some(problems),
            _ => None,
        }
    }

    async fn query_logins(&self, node: NodeId, request: LoginQuery, deadline: Duration) -> Option<LoginReport> {
        match self.send_manage(node, ManageRequest::Door(request), deadline).await {
            Ok(ManageResponse::Door(answer)) => Some(answer),
            _ => None,
        }
    }

    async fn ask_archive(&self, node: NodeId, request: Vec<u8>, deadline: Duration) -> Option<Vec<u8>> {
        match self.send_manage(node, ManageRequest::Archive(request), deadline).await {
            Ok(ManageResponse::Archive(answer)) => Some(answer),
            _ => None,
        }
    }

    async fn report(&self, node: NodeId, asked_at: u64, deadline: Duration) -> Option<NodeReport> {
        match self.send_manage(node, ManageRequest::Report { asked_at }, deadline).await {
            Ok(ManageResponse::Report(report)) => report.map(|report| *report),
            _ => None,
        }
    }

    async fn transfers(&self, node: NodeId, deadline: Duration) -> Option<Vec<ActiveTransfer>> {
        match self.send_manage(node, ManageRequest::Transfers, deadline).await {
            Ok(ManageResponse::Transfers(rows)) => Some(rows),
            _ => None,
        }
    }

    async fn last_requests(&self, node: NodeId, deadline: Duration) -> Option<Vec<LastRequest>> {
        match self.send_manage(node, ManageRequest::LastRequests, deadline).await {
            Ok(ManageResponse::LastRequests(rows)) => Some(rows),
            _ => None,
        }
    }

    async fn has_stalled(&self, session: SessionId) -> bool {
        const DEADLINE: Duration = Duration::from_secs(8);

        match self.send_manage(session.node, ManageRequest::HasStalled(session), DEADLINE).await {
            Ok(ManageResponse::HasStalled(has_stalled)) => has_stalled,
            _ => true,
        }
    }

    async fn has_seen(&self, node: NodeId, version: flotilla_cluster::SeenVersion) -> bool {
        const DEADLINE: Duration = Duration::from_secs(2);

        let answer = self.send_manage(node, ManageRequest::HasSeen(version), DEADLINE).await;
        matches!(answer, Ok(ManageResponse::HasSeen(true)))
    }

    async fn probe(&self, node: NodeId, sessions: Vec<SessionId>) -> Option<Vec<ProbeAnswer>> {
        if node != self.shared.node {
            return self.peers.probe(node, sessions, PROBE_TIMEOUT).await.ok().flatten();
        }
        let callbacks = self.shared.callbacks()?;
        timeout(PROBE_TIMEOUT, callbacks.probe(sessions)).await.ok()
    }
}
