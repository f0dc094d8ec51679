//! The product's handshake between simulated processes. It takes no simulated time.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::pin::pin;
use std::sync::Arc;

use flotilla_model::NodeId;
use flotilla_raft::testing::simulation::{HelloContext, PeerIdentity, StoreStart};
use flotilla_raft::testing::{LogId, TypeConfig};
use futures::FutureExt;
use futures::future::join;
use openraft::raft::AppendEntriesRequest;

use super::Net;

/// The processes that accept connections, and who has dialled whom.
#[derive(Default)]
pub struct Hellos {
    listening: BTreeMap<u64, Arc<HelloContext>>,
    connected: BTreeSet<(u64, u64)>,
}

impl Hellos {
    pub fn process_ended(&mut self, node: u64) {
        self.listening.remove(&node);
        self.connected.retain(|(from, to)| *from != node && *to != node);
    }

    /// Returns whether `from` has a connection to `to`, or can make one.
    pub fn connect(&mut self, from: u64, to: u64) -> bool {
        let Some(client) = self.listening.get(&from) else { return false };
        let Some(server) = self.listening.get(&to) else { return false };
        let is_allowed = client.exclusion.check().and(server.check_connection(client.node, &client.lineage.start));
        if is_allowed.is_ok() && self.connected.contains(&(from, to)) {
            return true;
        }

        self.connected.remove(&(from, to));
        handshake(client, server, Some(client)) && self.connected.insert((from, to))
    }
}

/// Returns whether both sides welcome each other. `occupant` is what `server` finds when it dials back.
fn handshake(client: &HelloContext, server: &HelloContext, occupant: Option<&Arc<HelloContext>>) -> bool {
    let side = async |us: &HelloContext, peer: NodeId, mut stream: tokio::io::DuplexStream, occupant| {
        let peer = PeerIdentity { node: peer, public_key: Arc::from([peer.0 as u8]) };
        us.exchange(&mut stream, &peer, us.rosters.only_voter_commit(), ready(occupant)).await.is_ok()
    };
    let (near, far) = tokio::io::duplex(8 << 10);
    let occupant = occupant.and_then(|occupant| occupant.hello().ok());
    let both = join(side(client, server.node, near, None), side(server, client.node, far, occupant));

    // Each poll delivers one round of messages. A handshake that needs more has timed out.
    let mut both = pin!(tokio::task::unconstrained(both));
    (0..8).find_map(|_| both.as_mut().now_or_never()) == Some((true, true))
}

/// What a leader needs in order to record the answer to an append.
pub struct ExpectedAck {
    leader: Arc<HelloContext>,
    follower: NodeId,
    start: StoreStart,
    term: u64,
    committed: u64,
}

impl ExpectedAck {
    pub fn record(&self, matched: LogId) -> Result<(), String> {
        self.leader.memory.record_ack(self.follower, &self.start, self.term, matched.index, self.committed)
    }
}

impl Net {
    pub fn listen(&self, process: Arc<HelloContext>) {
        self.inner().hellos.listening.insert(process.node.0, process);
    }

    /// Returns the process at a node's address.
    pub fn occupant(&self, node: u64) -> Option<Arc<HelloContext>> {
        self.inner().hellos.listening.get(&node).cloned()
    }

    pub fn has_connection(&self, node: u64) -> bool {
        self.inner().hellos.connected.iter().any(|(from, to)| *from == node || *to == node)
    }

    /// Returns whether `peer` welcomes a process that dials it from another address than its node's.
    pub fn greet(&self, clone: &HelloContext, peer: u64, reaches_original: bool) -> bool {
        let original = self.occupant(clone.node.0).filter(|_| reaches_original);
        self.occupant(peer).is_some_and(|peer| handshake(clone, &peer, original.as_ref()))
    }

    /// Lets `from` dial `to` unless their link is cut, as the product's regular check of its connections does.
    pub fn keep_connected(&self, from: u64, to: u64) {
        let inner = &mut *self.inner();
        if !inner.links.get(&(from, to)).is_some_and(|link| link.cut) {
            inner.hellos.connect(from, to);
        }
    }

    pub fn expect_ack(&self, from: u64, to: u64, request: &AppendEntriesRequest<TypeConfig>) -> Option<ExpectedAck> {
        Some(ExpectedAck {
            leader: self.occupant(from)?,
            follower: NodeId(to),
            start: self.occupant(to)?.lineage.start.clone(),
            term: request.vote.leader_id.term,
            committed: request.leader_commit.map_or(0, |id| id.index),
        })
    }
}
