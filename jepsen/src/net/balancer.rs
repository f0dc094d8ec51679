//! A round-robin TCP balancer over the nodes whose `/readyz` returns 200.
//!
//! It also has one port for each SFTP or FTPS listener that forwards only there, for workloads that must record which
//! node served them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::cluster::FaultCluster;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const CONNECT: Duration = Duration::from_secs(1);

/// A running balancer. Dropping it aborts its tasks.
pub struct Balancer {
    address: SocketAddr,
    /// The balancer's listening addresses that each forward to a single listener, by that listener's address.
    toward: BTreeMap<SocketAddr, SocketAddr>,
    tasks: JoinSet<()>,
}

impl Balancer {
    /// Starts the balancer on ephemeral ports. One port balances over all nodes, and each listener has another that
    /// forwards only to it.
    pub async fn start(fleet: Arc<FaultCluster>) -> Result<Balancer> {
        let ready: Arc<Vec<AtomicBool>> = Arc::new(fleet.places().map(|_| AtomicBool::new(true)).collect());
        let mut tasks = JoinSet::new();
        for place in fleet.places() {
            let (fleet, ready) = (Arc::clone(&fleet), Arc::clone(&ready));
            tasks.spawn(async move {
                loop {
                    ready[place - 1].store(fleet.is_ready(place).await, Ordering::Release);
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            });
        }
        let nodes: Vec<(usize, SocketAddr)> = fleet.places().map(|place| (place - 1, fleet.sftp(place))).collect();
        let mut toward = BTreeMap::new();
        let portals = fleet.https.iter().map(|https| https.address).enumerate();
        for node in fleet.ftps.iter().map(|ftps| ftps.control).enumerate().chain(portals).chain(nodes.clone()) {
            toward.insert(node.1, listen(&mut tasks, vec![node], &ready).await?);
        }
        let address = listen(&mut tasks, nodes, &ready).await?;
        Ok(Balancer { address, toward, tasks })
    }

    /// Returns the address that spreads connections over all ready nodes.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
    /// Returns the address that forwards only to a node's `listener`.
    pub fn toward(&self, listener: SocketAddr) -> SocketAddr {
        self.toward[&listener]
    }
    /// Stops all tasks and waits for them.
    pub async fn end(mut self) {
        self.tasks.shutdown().await;
    }
}

/// Opens a port that balances over `nodes`. Each node comes with its index in `ready`.
async fn listen(
    tasks: &mut JoinSet<()>,
    nodes: Vec<(usize, SocketAddr)>,
    ready: &Arc<Vec<AtomicBool>>,
) -> Result<SocketAddr> {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.context("the balancer's port")?;
    let address = listener.local_addr()?;
    tasks.spawn(accept(listener, nodes, Arc::clone(ready)));
    Ok(address)
}

async fn accept(listener: TcpListener, nodes: Vec<(usize, SocketAddr)>, ready: Arc<Vec<AtomicBool>>) {
    let (nodes, turn) = (Arc::new(nodes), Arc::new(AtomicUsize::new(0)));
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((client, _)) = accepted else { continue };
                let (nodes, ready, turn) = (Arc::clone(&nodes), Arc::clone(&ready), Arc::clone(&turn));
                open.spawn(async move { forward(client, &nodes, &ready, &turn).await });
            }
            Some(_) = open.join_next() => {}
        }
    }
}

/// Forwards a connection to the next ready node that accepts it, or closes it if none does.
async fn forward(mut client: TcpStream, nodes: &[(usize, SocketAddr)], ready: &[AtomicBool], turn: &AtomicUsize) {
    let first = turn.fetch_add(1, Ordering::AcqRel);
    let order = (0..nodes.len()).map(|step| nodes[(first + step) % nodes.len()]);
    for (_, address) in order.filter(|(at, _)| ready[*at].load(Ordering::Acquire)) {
        if let Ok(Ok(mut node)) = tokio::time::timeout(CONNECT, TcpStream::connect(address)).await {
            let _ = (client.set_nodelay(true), node.set_nodelay(true));
            let _ = tokio::io::copy_bidirectional(&mut client, &mut node).await;
            return;
        }
    }
}
