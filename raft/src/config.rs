//! The settings that a node starts with.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{Clock, EventArchive, SystemClock};
use flotilla_model::NodeId;

use crate::roster::{Member, Roster, Voucher};

/// The storage engine of the Raft log. It cannot be changed for an existing data folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum StoreChoice {
    #[default]
    Sled,
    Redb,
}

/// The addresses of a node, as written into the cluster's records at bootstrap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    pub name: String,
    /// The `host:port` at which the node accepts peer connections.
    pub peer: String,
    pub admin: String,
    pub sftp: String,
    /// The public key in the node's certificate, as DER SubjectPublicKeyInfo. If empty, any key that the cluster's CA
    /// signed is accepted (tests only).
    pub public_key: Vec<u8>,
}

/// The intervals and timeouts of consensus. The defaults are for a LAN.
#[derive(Clone, Debug)]
pub struct Timing {
    pub heartbeat: Duration,
    pub election_min: Duration,
    pub election_max: Duration,
    /// The timeout of one call on a peer's control connection.
    pub call: Duration,
    /// The timeout for connecting: TCP, TLS and hello.
    pub connect: Duration,
    /// The timeout for sending and installing a snapshot.
    pub snapshot: Duration,
    /// The minimum time between two ReadIndex rounds, if the second is needed only to confirm refusals, such as of a
    /// wrong password.
    pub refusal_round: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Timing {
            heartbeat: Duration::from_millis(75),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(500),
            call: Duration::from_secs(2),
            connect: Duration::from_secs(1),
            snapshot: Duration::from_secs(120),
            refusal_round: Duration::from_millis(20),
        }
    }
}

/// Maps a peer and its address to the address to dial. Tests use it to insert proxies.
pub type Route = Arc<dyn Fn(NodeId, &str) -> String + Send + Sync>;

/// Settings of one node of the replicated core.
#[derive(Clone)]
pub struct Config {
    pub node: NodeId,
    /// Random UUID as text; peers and data folders of another cluster are refused.
    pub cluster_id: String,
    /// The data folder, which must be on a local file system. The process locks it.
    pub data_dir: PathBuf,
    /// The listen address for peers. Port 0 picks a free port (see `RaftNode::peer_address`).
    pub listen: SocketAddr,
    /// The nodes that the cluster is created with, including this node. A node that joined later uses `roster` instead.
    pub peers: BTreeMap<NodeId, PeerAddress>,
    /// The members listed in the response to `Join`. They are trusted until this node's own log is newer.
    pub roster: Option<Roster>,
    /// A member's signed statement that this node has joined.
    pub voucher: Option<Voucher>,
    /// Whether this node creates the cluster if it does not exist yet. One node of `peers` has it set.
    pub bootstrap: bool,
    pub ca_pem: String,
    pub certificate_pem: String,
    pub key_pem: String,
    /// The program version, for the node's registration.
    pub version: String,
    pub timing: Timing,
    pub store: StoreChoice,
    /// The number of new entries that triggers a snapshot.
    pub snapshot_entries: u64,
    /// The size of new entries, in bytes, that triggers a snapshot.
    pub snapshot_bytes: u64,
    /// The number of entries that are retained for slow followers although a snapshot covers them.
    pub keep_entries: u64,
    /// The clock for leases. Tests replace it.
    pub clock: Arc<dyn Clock>,
    pub route: Route,
    /// The store that receives the events of all applied entries.
    pub archive: Option<Arc<dyn EventArchive>>,
    /// Whether clients wait until their file events are in the log. Such events are never held back for a batch.
    pub strict_history: bool,
}

impl Config {
    pub const SNAPSHOT_ENTRIES: u64 = 20_000;
    pub const SNAPSHOT_BYTES: u64 = 64 << 20;
    pub const KEEP_ENTRIES: u64 = 5_000;

    /// Returns the members to trust until the log has a membership.
    pub fn first_roster(&self) -> Roster {
        let member = |address: &PeerAddress| Member {
            address: address.peer.clone(),
            public_key: address.public_key.clone(),
            start: None,
        };
        let members = self.peers.iter().map(|(node, address)| (*node, member(address))).collect();
        self.roster.clone().unwrap_or(Roster { index: 0, last_node: NodeId(0), members })
    }

    /// Returns default settings, without peers or certificates.
    pub fn new(node: NodeId, cluster_id: &str, data_dir: PathBuf, listen: SocketAddr) -> Self {
        Config {
            node,
            cluster_id: cluster_id.to_owned(),
            data_dir,
            listen,
            peers: BTreeMap::new(),
            roster: None,
            voucher: None,
            bootstrap: false,
            ca_pem: String::new(),
            certificate_pem: String::new(),
            key_pem: String::new(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            timing: Timing::default(),
            store: StoreChoice::default(),
            snapshot_entries: Self::SNAPSHOT_ENTRIES,
            snapshot_bytes: Self::SNAPSHOT_BYTES,
            keep_entries: Self::KEEP_ENTRIES,
            clock: Arc::new(SystemClock),
            archive: None,
            strict_history: false,
            route: Arc::new(|_, address| address.to_owned()),
        }
    }
}
