//! Handles administrative requests for this node, such as a leadership transfer, a drain or a new cluster key. They
//! come from this node or from a peer.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::report::NodeReport;
use flotilla_cluster::{EventArchive, MAX_LAST_REQUESTS, MAX_TRANSFERS};
use flotilla_model::{NodeId, State};
use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::net::{JoinHandlerSlot, ManageRequest, ManageResponse};
use crate::shared::Shared;
use crate::types::Raft;

/// The retry interval of a leadership transfer.
const TRANSFER_RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// The handler of [`ManageRequest`] requests. Clones are cheap.
#[derive(Clone)]
pub struct Manager {
    pub raft: Raft,
    pub shared: Arc<Shared>,
    pub join_handler: JoinHandlerSlot,
    /// Set to true when an operator requests a drain.
    pub drain: Arc<watch::Sender<bool>>,
    pub archive: Option<Arc<dyn EventArchive>>,
}

impl Manager {
    pub async fn handle(&self, from: NodeId, asked: ManageRequest) -> ManageResponse {
        // A peer that was admitted only by a voucher may take part in consensus, but not in administration.
        if !self.shared.rosters.current().members.contains_key(&from) {
            tracing::warn!(event = "manage_refused", node = from.0, "a node that is not known as a member asks");
            return ManageResponse::Refused(format!(
                "node {from} is not known here as a member: only members are answered"
            ));
        }
        match asked {
            ManageRequest::Transfer { to, within_ms } => {
                self.transfer(to, Duration::from_millis(within_ms).min(MAX_TRANSFER_TIMEOUT)).await
            }
            ManageRequest::Drain => {
                tracing::info!(event = "drain_asked", by = from.0);
                self.drain.send_replace(true);
                ManageResponse::Done
            }
            ManageRequest::Transfers => {
                let rows = self.shared.callbacks().map(|callbacks| callbacks.transfers()).unwrap_or_default();
                ManageResponse::Transfers(rows.into_iter().take(MAX_TRANSFERS).collect())
            }
            ManageRequest::LastRequests => {
                let rows = self.shared.callbacks().map(|callbacks| callbacks.last_requests()).unwrap_or_default();
                ManageResponse::LastRequests(rows.into_iter().take(MAX_LAST_REQUESTS).collect())
            }
            ManageRequest::Report { asked_at } => ManageResponse::Report(self.report(asked_at).await),
            ManageRequest::HasStalled(session) => match self.shared.callbacks() {
                Some(callbacks) => ManageResponse::HasStalled(callbacks.has_stalled(session).await),
                None => ManageResponse::Refused("this node is starting".to_owned()),
            },
            ManageRequest::HasSeen(version) => {
                ManageResponse::HasSeen(self.shared.callbacks().is_some_and(|callbacks| callbacks.has_seen(version)))
            }
            ManageRequest::Door(question) => {
                match self.shared.callbacks().and_then(|callbacks| callbacks.query_logins(question)) {
                    Some(answer) => ManageResponse::Door(answer),
                    None => ManageResponse::Refused("this node is starting".to_owned()),
                }
            }
            ManageRequest::Storages(request) => match self.shared.callbacks() {
                Some(callbacks) => ManageResponse::Storages(callbacks.storages(request).await),
                None => ManageResponse::Refused("this node is starting".to_owned()),
            },
            ManageRequest::Archive(request) => match &self.archive {
                Some(archive) => ManageResponse::Archive(archive.answer(request).await),
                None => ManageResponse::Refused("this node has no archive".to_owned()),
            },
            ManageRequest::OfferKey(key) => match self.join_handler.get() {
                None => ManageResponse::Refused("this node is starting".to_owned()),
                Some(join_handler) => join_handler
                    .store_key(&key)
                    .map_or_else(|error| ManageResponse::Refused(error.to_string()), |()| ManageResponse::Done),
            },
            ManageRequest::Keys => match self.join_handler.get() {
                None => ManageResponse::Refused("this node is starting".to_owned()),
                Some(join_handler) => ManageResponse::Keys(join_handler.keys()),
            },
        }
    }

    /// Builds the node's report on a blocking thread, because it visits every session.
    async fn report(&self, asked_at: u64) -> Option<Box<NodeReport>> {
        let shared = Arc::clone(&self.shared);
        let build = move || Ok(shared.callbacks().and_then(|callbacks| callbacks.report(asked_at)));
        crate::blocking::run(build).await.ok()?.map(Box::new)
    }

    /// Hands leadership over, if this node leads.
    pub async fn transfer(&self, to: Option<NodeId>, within: Duration) -> ManageResponse {
        if let Err(why) = self.may_lead(to) {
            return ManageResponse::Refused(why);
        }
        let moved = timeout(within, self.step_aside(to)).await;
        match (moved, to) {
            (Ok(leader), Some(to)) if leader != to => {
                ManageResponse::Unknown(format!("node {leader} leads, not node {to}"))
            }
            (Ok(leader), _) => ManageResponse::Leads(leader),
            // The target may still become the leader at any time.
            (Err(_), _) => ManageResponse::Unknown(format!(
                "leadership did not move within {} ms: is another voter alive and close to the log's end?",
                within.as_millis()
            )),
        }
    }

    /// Checks that node `to` can take over the leadership. If `to` is `None`, checks that at least one other node can.
    fn may_lead(&self, to: Option<NodeId>) -> Result<(), String> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let state = self.shared.state();
        let mut voters = metrics.membership_config.membership().voter_ids();
        let Some(to) = to else {
            let other = voters.any(|voter| may_succeed(&self.shared, &state, voter));
            return if other { Ok(()) } else { Err("no other node has a vote, so no other can lead".to_owned()) };
        };
        if voters.any(|voter| voter == to.0) {
            return Ok(());
        }
        let known = state.node(to).is_some();
        Err(if known { format!("node {to} has no vote, so it cannot lead") } else { format!("there is no node {to}") })
    }

    /// Retries the leadership transfer until `to`, or any node other than this one, is the leader. Returns that leader.
    async fn step_aside(&self, to: Option<NodeId>) -> NodeId {
        let mut leadership = self.shared.leadership.subscribe();
        loop {
            let leader = leadership.borrow_and_update().leader;
            match leader {
                Some(leader) if leader != self.shared.node || Some(leader) == to => return leader,
                Some(_) => {
                    if let Some(next) = to.map(|to| to.0).or_else(|| next_leader(&self.raft, &self.shared)) {
                        let _ = self.raft.trigger().transfer_leader(next).await;
                    }
                }
                None => {}
            }
            let _ = timeout(TRANSFER_RETRY_DELAY, leadership.changed()).await;
        }
    }
}

/// Returns whether `voter` may take over the leadership from this node. The voter must be another node that is not
/// being removed.
fn may_succeed(shared: &Shared, state: &State, voter: u64) -> bool {
    voter != shared.node.0 && state.node(NodeId(voter)).is_some_and(|row| !row.leaving)
}

/// Chooses this leader's successor among the other voters. Prefers a live one, and then the longest log.
pub fn next_leader(raft: &Raft, shared: &Shared) -> Option<u64> {
    let metrics = raft.metrics().borrow_watched().clone();
    let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
    let progress = metrics.replication?;
    let state = shared.state();
    let reaches = |voter: &u64| {
        let alive = state.node(NodeId(*voter)).is_some_and(|row| row.alive);
        (alive, progress.get(voter).cloned().flatten().map(|id| id.index))
    };
    voters.into_iter().filter(|voter| may_succeed(shared, &state, *voter)).max_by_key(reaches)
}
