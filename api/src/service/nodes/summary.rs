//! The few facts that every console page shows. They come from the local state, without any wait.

use flotilla_cluster::lease::TTL_MS;
use flotilla_model::{AccountId, NodeId};

use crate::access::Verb;
use crate::clock::wall_ms;
use crate::service::{Caller, Service};

/// Counts for one caller. A count is `None` if the caller may not see it, or if it is not known.
pub struct Summary {
    /// The name of this node.
    pub node: String,
    /// The number of users. It is `None` for a tenant, whose users would have to be counted one by one.
    pub users: Option<usize>,
    pub sessions: Option<usize>,
    /// The number of nodes with a lease, and of all nodes.
    pub nodes: Option<(usize, usize)>,
    pub outage: Option<Outage>,
}

/// What a node without a quorum knows about that.
pub struct Outage {
    /// The last renewal of the node's lease, in ms since 1970. It is `None` if the state is too old to be shown.
    pub state_time: Option<u64>,
    /// The names of the other voters, if the caller may see them.
    pub other_voters: Vec<String>,
}

impl Service {
    pub fn summary(&self, caller: &Caller) -> Summary {
        let state = self.local_state();
        let may = |verb| caller.authorize(verb).is_ok();
        let sessions = || state.live_sessions().filter(|session| caller.sees_session(&state, session)).count();
        let nodes = || (state.nodes().filter(|node| node.alive).count(), state.nodes().count());
        Summary {
            node: self.node_name(self.cluster.node()),
            users: (may(Verb::ListUsers) && caller.role.is_none()).then(|| state.user_count()),
            sessions: (may(Verb::ListSessions) && caller.has_quorum()).then(sessions),
            nodes: (may(Verb::GetStatus) && caller.has_quorum()).then(nodes),
            outage: caller.without_quorum.then(|| self.outage(may(Verb::GetStatus))),
        }
    }

    fn outage(&self, with_names: bool) -> Outage {
        const MINUTE_MS: u64 = 60_000;
        let lease = self.cluster.lease().filter(|_| !self.is_state_too_old());
        let age_ns = lease.map(|lease| (TTL_MS * 1_000_000 + lease.over_for_ns()).saturating_sub(lease.remaining_ns()));
        let others = self.cluster.status().voters.into_iter().filter(|node| with_names && *node != self.cluster.node());
        Outage {
            state_time: age_ns.map(|age| wall_ms().saturating_sub(age / 1_000_000) / MINUTE_MS * MINUTE_MS),
            other_voters: others.map(|node| self.node_name(node)).collect(),
        }
    }

    /// Returns a node's name, or its number if it has been removed.
    pub fn node_name(&self, node: NodeId) -> String {
        self.local_state().node(node).map_or_else(|| format!("node {node}"), |row| row.name.clone())
    }

    /// Returns the home with this number, if it still exists and the caller is not restricted to a role.
    pub fn home_name(&self, caller: &Caller, account: AccountId) -> Option<String> {
        self.local_state().account(account).filter(|_| caller.role.is_none()).map(|row| row.root.to_string())
    }

    /// Returns the cluster's id. It is empty until this node has applied the first log entry.
    pub fn cluster_id(&self) -> String {
        self.local_state().settings().map(|settings| settings.cluster_id.clone()).unwrap_or_default()
    }

    /// Returns whether this node has no valid lease.
    pub fn is_isolated(&self) -> bool {
        self.without_quorum_for().is_none_or(|time| !time.is_zero())
    }
}
