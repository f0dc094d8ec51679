//! The test network and its partitions.
//!
//! Client, peer and admin traffic use different ports, so each of these planes can be cut separately. If the machine
//! allows it, the nodes run in network namespaces on one bridge. Otherwise they share loopback, with a TCP relay
//! between each pair.

pub mod balancer;
pub mod bridge;
pub mod relay;
pub mod switch;
pub mod wire;

use std::collections::BTreeSet;
use std::net::SocketAddr;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use bridge::Bridge;
use switch::Switch;

/// A class of traffic that can be cut separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Plane {
    Clients,
    Peers,
    Admin,
}

/// A position in the test network. The test harness and its clients are at 0, and node `n` is at `n`.
pub type Place = usize;

/// A one-way partition that drops one class of traffic (client, peer or admin) between two machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Cut {
    pub plane: Plane,
    pub from: Place,
    pub to: Place,
}

/// The set of one-way partitions that are active at one time.
pub type Cuts = BTreeSet<Cut>;

/// Returns the two one-way partitions that block a class of traffic between `a` and `b`.
pub fn both(plane: Plane, a: Place, b: Place) -> [Cut; 2] {
    [Cut { plane, from: a, to: b }, Cut { plane, from: b, to: a }]
}

pub enum Network {
    Bridge(Bridge),
    Switch(Switch),
}

impl Network {
    /// Replaces the active network partitions with `cuts`.
    pub async fn cut(&self, cuts: &Cuts) -> Result<()> {
        match self {
            Network::Bridge(bridge) => bridge.cut(cuts).await,
            Network::Switch(switch) => {
                switch.cut(cuts);
                Ok(())
            }
        }
    }

    /// Drops `percent` of all packets. 0 ends the loss.
    pub async fn lose(&self, percent: u8) -> Result<()> {
        match self {
            Network::Bridge(bridge) => bridge.lose(percent).await,
            Network::Switch(_) => anyhow::bail!("loss of packets needs namespaces: the switch relays streams"),
        }
    }

    /// Resets a node's TCP connections to its peers. Also resets its client connections, unless `peers_only` is set.
    /// Returns the number of sockets that were reset.
    pub async fn reset(&self, node: Place, peers_only: bool) -> Result<usize> {
        match self {
            Network::Bridge(bridge) => bridge.reset(node, peers_only).await,
            Network::Switch(_) => anyhow::bail!("resets need namespaces: on loopback they would reset the switch"),
        }
    }

    /// Returns an address that leads to a further listener of `node`, and that is cut with the node's client traffic.
    /// On the bridge, the listener's port must be one of [`bridge::FTP_PORTS`].
    pub async fn route_clients(&mut self, node: Place, listener: SocketAddr) -> Result<SocketAddr> {
        match self {
            Network::Bridge(_) => Ok(listener),
            Network::Switch(switch) => switch.relay_clients(node, listener).await,
        }
    }

    /// Returns the address at which the test harness reaches a node's listener for one class of traffic.
    pub fn address(&self, plane: Plane, node: Place) -> SocketAddr {
        match self {
            Network::Bridge(_) => Bridge::address(plane, node),
            Network::Switch(switch) => switch.address(plane, node),
        }
    }
}
