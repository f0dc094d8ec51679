//! Finds the members whose program is too old for the cluster (protocol rule 28.4).
//!
//! The hello cannot tell, because several releases send the same one. So the level that a process has registered decides.

use std::collections::BTreeMap;

use flotilla_model::level::FLOOR;
use flotilla_model::{NodeId, State};

use crate::folder::StoreStart;

/// A process that its peers refuse. A later start of its node may connect again, so that an upgrade can register.
#[derive(Clone, Debug)]
pub struct Outdated {
    pub start: StoreStart,
    /// The message for the node's operator.
    pub why: String,
}

pub(super) fn find(state: &State) -> BTreeMap<NodeId, Outdated> {
    let needed = needed_level(state);
    let mut outdated = BTreeMap::new();

    for node in state.nodes().filter(|node| node.known_level() < needed) {
        let start = StoreStart { identity: node.store, counter: node.start, nonce: node.nonce };
        let why = format!(
            "its release {} is too old, because the cluster needs feature level {needed}: \
             install the other nodes' release, and start it on the same data folder",
            node.program()
        );
        outdated.insert(node.id, Outdated { start, why });
    }

    outdated
}

/// A refused node leaves its balancer. So old members stay welcome while they are at least half of the cluster.
/// Otherwise the upgrade of a single node would stop them all.
fn needed_level(state: &State) -> u32 {
    let upgraded = state.nodes().filter(|node| node.known_level() >= FLOOR).count();

    if upgraded > state.nodes().count() / 2 { state.feature_level().max(FLOOR) } else { state.feature_level() }
}

#[cfg(test)]
mod tests {
    use flotilla_cluster::{Cluster, LocalCluster, SystemClock};
    use flotilla_model::command::{PutNode, RegisterNode};
    use flotilla_model::{Command, Epoch};

    use super::*;

    /// Returns the refused nodes of a cluster at `level`. Node 1 runs this program, and the others have `levels`.
    fn refused(level: u32, levels: &[u32]) -> Vec<u64> {
        let cluster = LocalCluster::start_at(level, std::sync::Arc::new(SystemClock));

        for (node, level) in (2..).map(NodeId).zip(levels) {
            let put = PutNode {
                node,
                name: format!("node{node}"),
                public_key: Vec::new(),
                peer_address: format!("node{node}:1"),
                admin_address: String::new(),
                sftp_address: String::new(),
            };
            cluster.apply(Command::PutNode(put)).reply.unwrap();

            let version = format!("test+level.{level}");
            let register = RegisterNode { node, store: 1, start: 1, nonce: 1, replaces: Epoch(0), version };
            cluster.apply(Command::RegisterNode(register)).reply.unwrap();
        }

        find(&cluster.state()).keys().map(|node| node.0).collect()
    }

    #[test]
    fn old_members_are_refused_once_most_are_upgraded() {
        let old = FLOOR - 1;

        assert_eq!(refused(old, &[old, old]), [0; 0]);
        assert_eq!(refused(old, &[old]), [0; 0]);
        assert_eq!(refused(old, &[FLOOR, old]), [3]);
        assert_eq!(refused(FLOOR, &[old, old]), [2, 3]);
    }
}
