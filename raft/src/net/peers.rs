//! The connections to this node's peers. Each peer has three: control (votes, heartbeats, renewals), append, and bulk
//! (snapshots, forwarding).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use flotilla_model::NodeId;
use tonic::transport::Channel;

use super::codec::MESSAGE_MAX;
use super::connect;
use super::hello::{Hello, HelloContext};
use super::outages::OutageTracker;
use super::tls::Tls;
use super::wire::peer_client::PeerClient;
use crate::config::Route;

pub type Client = PeerClient<Channel>;

/// One peer's three connections.
#[derive(Clone)]
pub struct PeerChannels {
    address: String,
    pub control: Client,
    pub append: Client,
    pub bulk: Client,
}

/// The addresses of all peers, and lazily created connections to them.
pub struct Peers {
    tls: Tls,
    us: Arc<HelloContext>,
    connect_timeout: Duration,
    addresses: Mutex<BTreeMap<NodeId, String>>,
    route: Route,
    channels: Mutex<BTreeMap<NodeId, PeerChannels>>,
    outages: Mutex<OutageTracker>,
    runtime: tokio::runtime::Handle,
}

impl Peers {
    pub fn new(
        tls: Tls,
        us: Arc<HelloContext>,
        connect_timeout: Duration,
        addresses: BTreeMap<NodeId, String>,
        route: Route,
        runtime: tokio::runtime::Handle,
    ) -> Arc<Self> {
        let addresses = Mutex::new(addresses);
        Arc::new(Peers {
            tls,
            us,
            connect_timeout,
            addresses,
            route,
            channels: Mutex::default(),
            outages: Mutex::default(),
            runtime,
        })
    }

    /// Locks the set of peers that this node cannot reach.
    pub fn outages(&self) -> MutexGuard<'_, OutageTracker> {
        self.outages.lock().expect("no panic while the outages are locked")
    }

    pub fn us(&self) -> &HelloContext {
        &self.us
    }

    /// Sets a node's address from the membership, replacing the configured one.
    pub fn set_address(&self, node: NodeId, address: &str) {
        self.addresses.lock().expect("no panic while addresses are locked").insert(node, address.to_owned());
    }

    /// Drops the connections to nodes that are no longer members.
    pub fn retain(&self, member: impl Fn(NodeId) -> bool) {
        self.channels.lock().expect("no panic while channels are locked").retain(|node, _| member(*node));
        self.addresses.lock().expect("no panic while addresses are locked").retain(|node, _| member(*node));
    }

    fn address(&self, node: NodeId) -> Option<String> {
        self.addresses.lock().expect("no panic while addresses are locked").get(&node).cloned()
    }

    /// Returns the hello of the process at the node's known address, if one answers.
    pub(super) async fn occupant(&self, node: NodeId) -> Option<Hello> {
        let target = (self.route)(node, &self.address(node)?);
        // A node that has moved waits for this within its own timeout, and its old address may be silent.
        connect::read_hello(&self.tls, node, &target, self.connect_timeout / 2).await.ok()
    }

    /// Returns the node's connections, recreated if its address has changed. Fails if no address is known, or if this
    /// node's data folder was refused for good.
    pub fn channels(&self, node: NodeId) -> Result<PeerChannels, String> {
        self.us.exclusion.check()?;
        let address = self.address(node).ok_or_else(|| format!("no address of node {node} is known"))?;
        let mut channels = self.channels.lock().expect("no panic while channels are locked");

        // Open connections would go on feeding an outdated member. New ones begin with the hello, which refuses it.
        if self.us.check_release(node).is_err() {
            channels.remove(&node);
            return Ok(self.connect(node, address));
        }

        if let Some(found) = channels.get(&node).filter(|found| found.address == address) {
            return Ok(found.clone());
        }
        let made = self.connect(node, address);
        channels.insert(node, made.clone());
        Ok(made)
    }

    fn connect(&self, node: NodeId, address: String) -> PeerChannels {
        // A lazy channel spawns its worker on the current runtime, which may be a caller's.
        let _entered = self.runtime.enter();
        let target = (self.route)(node, &address);
        let client = || {
            let channel = connect::channel(&self.tls, &self.us, node, &target, self.connect_timeout);
            PeerClient::new(channel).max_decoding_message_size(MESSAGE_MAX).max_encoding_message_size(MESSAGE_MAX)
        };
        PeerChannels { control: client(), append: client(), bulk: client(), address }
    }
}
