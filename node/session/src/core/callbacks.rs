//! The callbacks through which the cluster layer reaches this node's sessions.
//!
//! They end revoked sessions, pass state changes to the quota ledger, and check whether clients are still alive.

use std::sync::Arc;

use flotilla_cluster::login_monitor::{LoginQuery, LoginReport};
use flotilla_cluster::report::NodeReport;
use flotilla_cluster::{ActiveTransfer, LastRequest, NodeCallbacks, ProbeAnswer, StateChange, StorageRequest};
use flotilla_macros::async_impl;
use flotilla_model::{NodeId, SessionId, State};

use crate::core::monitor::Monitor;
use crate::core::registry::Registry;
use crate::ledger::Ledger;
use crate::login_monitor::LoginMonitor;
use crate::session::recent::SeenVersions;
use crate::storages::Storages;

/// The maximum number of sessions whose clients are checked for liveness in one request.
const MAX_PROBED: usize = 64;

pub(crate) struct CoreCallbacks {
    pub node: NodeId,
    pub registry: Arc<Registry>,
    pub ledger: Ledger,
    pub login_monitor: Arc<LoginMonitor>,
    pub monitor: Arc<Monitor>,
    pub storages: Arc<Storages>,
    pub seen_versions: Arc<SeenVersions>,
}

#[async_impl]
impl NodeCallbacks for CoreCallbacks {
    fn reconcile(&self, state: &Arc<State>, changed: &StateChange) {
        match changed {
            StateChange::Rows(effects) => self.registry.reconcile_rows(state, self.node, effects),
            #[cfg(feature = "planted-bugs")]
            StateChange::Everything if flotilla_model::planted::is("snapshot-cuts-nobody") => {}
            StateChange::Everything => self.registry.reconcile_all(state),
        }
        self.ledger.reconcile(state, changed);
    }

    async fn probe(&self, sessions: Vec<SessionId>) -> Vec<ProbeAnswer> {
        let asked = sessions.into_iter().take(MAX_PROBED).map(|id| self.registry.probe(id));
        futures::future::join_all(asked).await
    }

    async fn has_stalled(&self, session: SessionId) -> bool {
        self.registry.has_stalled(session).await
    }

    fn has_seen(&self, version: flotilla_cluster::SeenVersion) -> bool {
        self.seen_versions.get(&version).is_some()
    }

    async fn storages(&self, request: StorageRequest) -> Vec<String> {
        match request {
            StorageRequest::Status => self
                .storages
                .status()
                .into_iter()
                .filter_map(|one| Some(format!("storage {}: {}", one.name, one.refused?)))
                .collect(),
            StorageRequest::RestoreMarker { name, force } => {
                Vec::from_iter(self.storages.restore_marker(&name, force).await.err())
            }
        }
    }

    fn query_logins(&self, question: LoginQuery) -> Option<LoginReport> {
        Some(self.login_monitor.answer(question))
    }

    fn report(&self, asked_at: u64) -> Option<NodeReport> {
        self.monitor.report(asked_at)
    }

    fn transfers(&self) -> Vec<ActiveTransfer> {
        self.registry.transfers().into_iter().map(|(_, transfer)| transfer).collect()
    }

    fn last_requests(&self) -> Vec<LastRequest> {
        self.registry.last_requests()
    }
}
