//! Learns the other nodes' blocks of passive ports from their reports.
//!
//! A block changes only with a restart, which gives the node a new epoch. So a node is asked until it has named its
//! block once in its present epoch.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_cluster::report::FtpPorts;
use flotilla_model::{Epoch, Node, NodeId};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The pause between two rounds of requests, while no connection waits for an owner.
const ROUND_INTERVAL: Duration = Duration::from_secs(5);
/// The minimum pause between two rounds, because anybody can connect to a port that has no owner.
const MIN_ROUND_INTERVAL: Duration = Duration::from_millis(200);
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a connection waits for its port's owner to become known.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of connections that wait for that.
const MAX_LOOKUPS: usize = 256;

pub(crate) struct Blocks {
    cluster: Arc<dyn Cluster>,
    own: RangeInclusive<u16>,
    known: Mutex<BTreeMap<NodeId, (Epoch, FtpPorts)>>,
    lookups: Semaphore,
    wanted: Notify,
    learned: Notify,
}

impl Blocks {
    pub(crate) fn new(cluster: Arc<dyn Cluster>, own: RangeInclusive<u16>) -> Arc<Self> {
        let (lookups, wanted, learned) = (Semaphore::new(MAX_LOOKUPS), Notify::new(), Notify::new());
        Arc::new(Blocks { cluster, own, known: Mutex::default(), lookups, wanted, learned })
    }

    /// Returns the relay address, as `host:port`, of the node that owns `port`. If none is known, the nodes are asked.
    pub(super) async fn relay_address(&self, port: u16) -> Option<String> {
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        loop {
            let learned = self.learned.notified();
            let found = self.find(port);
            if found.is_some() || Instant::now() >= deadline {
                return found;
            }
            let _permit = self.lookups.try_acquire().ok()?;
            self.wanted.notify_one();
            let _ = timeout(MIN_ROUND_INTERVAL, learned).await;
        }
    }

    fn find(&self, port: u16) -> Option<String> {
        self.live_peers().iter().find_map(|node| {
            let relay_port = self.ports_of(node).filter(|ports| ports.passive.contains(&port))?.relay?;
            let (host, _) = node.peer_address.rsplit_once(':')?;
            Some(format!("{host}:{relay_port}"))
        })
    }

    fn live_peers(&self) -> Vec<Arc<Node>> {
        self.cluster.state().nodes().filter(|node| node.alive && node.id != self.cluster.node()).cloned().collect()
    }

    fn ports_of(&self, node: &Node) -> Option<FtpPorts> {
        self.known.lock().get(&node.id).filter(|(epoch, _)| *epoch == node.last_epoch).map(|(_, ports)| ports.clone())
    }

    /// Asks the nodes whose blocks are unknown, and never returns.
    pub(crate) async fn learn(self: Arc<Self>) {
        loop {
            let peers = self.live_peers();
            self.known.lock().retain(|id, _| peers.iter().any(|node| node.id == *id));
            let unknown = peers.into_iter().filter(|node| self.ports_of(node).is_none());
            let requests: JoinSet<()> = unknown.map(|node| Arc::clone(&self).ask(node)).collect();
            requests.join_all().await;
            sleep(MIN_ROUND_INTERVAL).await;
            let _ = timeout(ROUND_INTERVAL, self.wanted.notified()).await;
        }
    }

    async fn ask(self: Arc<Self>, node: Arc<Node>) {
        let report = self.cluster.report(node.id, 0, REPORT_TIMEOUT).await;
        let Some(ports) = report.and_then(|report| report.ftp_ports) else { return };
        if ports.passive.start() <= self.own.end() && self.own.start() <= ports.passive.end() {
            tracing::error!(
                sender = "ftp",
                other_node = node.id.0,
                ours = ?self.own,
                theirs = ?ports.passive,
                "passive ports overlap with another node's: give each node its own ftp.passive_ports"
            );
        }
        self.known.lock().insert(node.id, (node.last_epoch, ports));
        self.learned.notify_waiters();
    }
}
